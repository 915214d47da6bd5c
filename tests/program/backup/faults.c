// Faults for the real program, preloaded by the tests beside this file.
//
//   $SIGNAL_AT_SYNC     "N SIGNAL": the process gets that signal in place of its Nth fsync or fdatasync
//   $FAULTS/read-only   while this file exists, the folder $FAULTS/state takes no writes
//   $FAULTS/unreadable  lines of "INODE PAGE": reading these pages fails with EIO
//
// Syncs do nothing, which a killed process cannot notice.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define NEXT(function) ((__typeof__(function) *)dlsym(RTLD_NEXT, #function))
#define FAIL(error) (errno = (error), -1)

static char state[4096], read_only[4096], unreadable[4096];
static int syncs_left, signal_number;

__attribute__((constructor)) static void read_environment(void) {
    snprintf(state, sizeof state, "%s/state/", getenv("FAULTS"));
    snprintf(read_only, sizeof read_only, "%s/read-only", getenv("FAULTS"));
    snprintf(unreadable, sizeof unreadable, "%s/unreadable", getenv("FAULTS"));
    const char *plan = getenv("SIGNAL_AT_SYNC");
    // The tests may run under nohup.
    if (plan && sscanf(plan, "%d %d", &syncs_left, &signal_number) == 2) signal(signal_number, SIG_DFL);
}

static int is_read_only(const char *path) {
    return strncmp(path, state, strlen(state)) == 0 && access(read_only, F_OK) == 0;
}

static int is_file_read_only(int file) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    return access(read_only, F_OK) == 0 && readlink(link, path, sizeof path - 2) > 0 && is_read_only(strcat(path, "/"));
}

int fsync(int file) {
    if (syncs_left > 0 && --syncs_left == 0) raise(signal_number);
    return is_file_read_only(file) ? FAIL(EROFS) : 0;
}

int fdatasync(int file) { return fsync(file); }

int open64(const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    int mode = flags & O_CREAT ? va_arg(arguments, int) : 0;
    va_end(arguments);
    return (flags & O_ACCMODE) != O_RDONLY && is_read_only(path) ? FAIL(EROFS) : NEXT(open64)(path, flags, mode);
}

ssize_t pwrite64(int file, const void *data, size_t count, off64_t offset) {
    return is_file_read_only(file) ? FAIL(EROFS) : NEXT(pwrite64)(file, data, count, offset);
}

int ftruncate64(int file, off64_t length) { return is_file_read_only(file) ? FAIL(EROFS) : NEXT(ftruncate64)(file, length); }

int rename(const char *from, const char *to) { return is_read_only(from) ? FAIL(EROFS) : NEXT(rename)(from, to); }

int unlink(const char *path) { return is_read_only(path) ? FAIL(EROFS) : NEXT(unlink)(path); }

ssize_t pread64(int file, void *out, size_t count, off64_t offset) {
    FILE *list = fopen(unreadable, "re");
    struct stat64 facts;
    unsigned long long inode, page;
    int is_bad = 0;
    while (list && fstat64(file, &facts) == 0 && fscanf(list, "%llu %llu", &inode, &page) == 2) {
        is_bad |= inode == facts.st_ino && page * 4096 < offset + count && offset < (page + 1) * 4096;
    }
    if (list) fclose(list);
    return is_bad ? FAIL(EIO) : NEXT(pread64)(file, out, count, offset);
}
