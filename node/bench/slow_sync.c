// `slow_sync MICROSECONDS COMMAND...` becomes the command, and delays each fsync and fdatasync of it and its children.
// It uses seccomp (Linux 5.19), because the log syncs without libc.

#define _GNU_SOURCE
#include <err.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { HELD_MAX = 1024, SECOND_NS = 1000000000 };

static int64_t now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * SECOND_NS + now.tv_nsec;
}

static int intercept_syncs(void) {
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fdatasync, 1, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fsync, 0, 1),
        BPF_STMT(BPF_RET, SECCOMP_RET_USER_NOTIF),
        BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
    // A signal must not restart the delay, and the filter must not slow down other code.
    int flags = SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    return syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER | flags, &filter);
}

// Returns when the command has ended. The delays of concurrent syncs overlap.
static void delay_syncs(int syncs, int command, int64_t delay_ns) {
    struct { uint64_t id; int64_t due_ns; } held[HELD_MAX];
    prctl(PR_SET_TIMERSLACK, 1);
    for (size_t first = 0, end = 0;;) {
        int64_t wait_ns = first == end ? SECOND_NS : held[first % HELD_MAX].due_ns - now_ns();
        if (wait_ns <= 0) {
            struct seccomp_notif_resp release = {.id = held[first++ % HELD_MAX].id};
            release.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
            ioctl(syncs, SECCOMP_IOCTL_NOTIF_SEND, &release);
            continue;
        }
        struct pollfd files[] = {{command, POLLIN, 0}, {syncs, end - first < HELD_MAX ? POLLIN : 0, 0}};
        ppoll(files, 2, &(struct timespec){wait_ns / SECOND_NS, wait_ns % SECOND_NS}, NULL);
        if (files[0].revents) return;
        struct seccomp_notif sync = {0};
        if (files[1].revents & POLLIN && ioctl(syncs, SECCOMP_IOCTL_NOTIF_RECV, &sync) == 0) {
            held[end % HELD_MAX].id = sync.id;
            held[end++ % HELD_MAX].due_ns = now_ns() + delay_ns;
        }
    }
}

int main(int argc, char **argv) {
    if (argc < 3) errx(2, "usage: slow_sync MICROSECONDS COMMAND...");
    int command = syscall(SYS_pidfd_open, getpid(), 0), syncs = intercept_syncs();
    if (command < 0 || syncs < 0) err(1, "cannot intercept syncs");
    // The delaying process is detached: its processor time is not the command's, and Ctrl-C does not end it first.
    if (fork() == 0) {
        setsid();
        if (fork() == 0) delay_syncs(syncs, command, atoll(argv[1]) * 1000);
        return 0;
    }
    wait(NULL);
    execvp(argv[2], argv + 2);
    err(1, "%s", argv[2]);
}
