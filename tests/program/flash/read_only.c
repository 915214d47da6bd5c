// Preloaded into the daemon: its state folder is read-only while the file TEST_FOLDER/read-only exists.
// As on a file system that the kernel has remounted after an error, files that are open take no writes either.
// The file TEST_FOLDER/read-only-backlog does the same to backlog.redb alone.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define STATE TEST_FOLDER "/state"
#define REAL(function) ((__typeof__(&function))dlsym(RTLD_NEXT, #function))

static int refuses_path(const char *path) {
    if (strncmp(path, STATE, strlen(STATE)) != 0) return 0;
    int is_bad_backlog = strstr(path, "/backlog.redb") && access(TEST_FOLDER "/read-only-backlog", F_OK) == 0;
    if (!is_bad_backlog && access(TEST_FOLDER "/read-only", F_OK) != 0) return 0;
    errno = EROFS;
    return 1;
}

static int refuses_file(int file) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    return readlink(link, path, sizeof path - 1) > 0 && refuses_path(path);
}

int open64(const char *path, int flags, ...) {
    va_list list;
    va_start(list, flags);
    int mode = flags & O_CREAT ? va_arg(list, int) : 0;
    va_end(list);
    return (flags & O_ACCMODE) != O_RDONLY && refuses_path(path) ? -1 : REAL(open64)(path, flags, mode);
}

ssize_t pwrite64(int file, const void *bytes, size_t count, off64_t offset) {
    return refuses_file(file) ? -1 : REAL(pwrite64)(file, bytes, count, offset);
}

int ftruncate64(int file, off64_t length) { return refuses_file(file) ? -1 : REAL(ftruncate64)(file, length); }
int fsync(int file) { return refuses_file(file) ? -1 : REAL(fsync)(file); }
int fdatasync(int file) { return refuses_file(file) ? -1 : REAL(fdatasync)(file); }
int rename(const char *from, const char *to) { return refuses_path(to) ? -1 : REAL(rename)(from, to); }
int unlink(const char *path) { return refuses_path(path) ? -1 : REAL(unlink)(path); }
