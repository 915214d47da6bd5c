// A system with shortcomings, preloaded into the real daemon by the tests beside this file.
//
// The file machine-id in the folder $SYSTEM stands for /etc/machine-id. Other files there switch a shortcoming on:
//   no-ipv6      the kernel has no IPv6
//   ipv6-only    net.ipv6.bindv6only is 1
//   full         series.redb can only have its first page overwritten
//   read-only    series.redb cannot be written at all
//   no-sync      fdatasync fails
// With the variable FADVISE_ERRNO or FALLOCATE_ERRNO, a seccomp filter makes that call fail with that number.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <netinet/in.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static int folder;

__attribute__((constructor)) static void open_folder(void) {
    folder = openat(AT_FDCWD, getenv("SYSTEM"), O_DIRECTORY | O_CLOEXEC);
}

#ifdef __arm__
#define SYS_fadvise64 SYS_arm_fadvise64_64
#endif

static void refuse(unsigned call, const char *error) {
    if (error == NULL) return;
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | atoi(error)),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter)) abort();
}

// The daemon makes these calls without the C library.
__attribute__((constructor)) static void filter_calls(void) {
    refuse(SYS_fadvise64, getenv("FADVISE_ERRNO"));
    refuse(SYS_fallocate, getenv("FALLOCATE_ERRNO"));
}

static int is_set(const char *flag) { return faccessat(folder, flag, F_OK, 0) == 0; }

static int fail(int error) {
    errno = error;
    return -1;
}

int open64(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    int mode = flags & O_CREAT ? va_arg(rest, int) : 0;
    va_end(rest);
    if (strcmp(path, "/etc/machine-id") == 0) return openat(folder, "machine-id", flags);
    return openat64(AT_FDCWD, path, flags, mode);
}

int socket(int family, int type, int protocol) {
    if (family == AF_INET6 && is_set("no-ipv6")) return fail(EAFNOSUPPORT);
    int made = syscall(SYS_socket, family, type, protocol), on = 1;
    if (made >= 0 && family == AF_INET6 && is_set("ipv6-only")) {
        setsockopt(made, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on);
    }
    return made;
}

int fdatasync(int file) { return is_set("no-sync") ? fail(EPERM) : syscall(SYS_fdatasync, file); }

static int is_series(int file) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/series.redb") != NULL;
}

ssize_t pwrite64(int file, const void *bytes, size_t count, off64_t offset) {
    if (is_set("read-only") && is_series(file)) return fail(EIO);
    if (offset + count > 4096 && is_set("full") && is_series(file)) return fail(ENOSPC);
    struct iovec piece = {(void *)bytes, count};
    return pwritev64(file, &piece, 1, offset);
}
