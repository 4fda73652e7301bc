// Runs a program whose every fsync and fdatasync takes longer: `slow_sync MICROSECONDS PROGRAM ARGUMENT...`.
//
// It works for static binaries, which ignore LD_PRELOAD: seccomp holds each such call until a child process lets it continue.
// The program keeps the id of this process, and the child ends with it.
#define _GNU_SOURCE
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// More than a server has threads.
enum { HELD_MAX = 4096 };
static const long SECOND = 1000000000L;

static long now_ns(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * SECOND + time.tv_nsec;
}

// Returns the descriptor on which the syncs of this process and its children arrive.
static int hold_syncs(void) {
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    return (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
}

// Lets each sync continue after the delay. Never returns.
static void release_syncs(int syncs, long delay_ns) {
    static struct {
        long due;
        __u64 id;
    } held[HELD_MAX];
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    prctl(PR_SET_TIMERSLACK, 1);
    for (unsigned first = 0, end = 0;;) {
        long left = held[first % HELD_MAX].due - now_ns();
        struct timespec timeout = {left / SECOND, left % SECOND};
        struct pollfd arrival = {.fd = syncs, .events = POLLIN};
        struct seccomp_notif call = {0};
        if (first != end && left <= 0) {
            struct seccomp_notif_resp release = {.id = held[first++ % HELD_MAX].id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
            ioctl(syncs, SECCOMP_IOCTL_NOTIF_SEND, &release);
        } else if (ppoll(&arrival, 1, first != end ? &timeout : NULL, NULL) > 0 && ioctl(syncs, SECCOMP_IOCTL_NOTIF_RECV, &call) == 0) {
            held[end % HELD_MAX].due = now_ns() + delay_ns;
            held[end++ % HELD_MAX].id = call.id;
        }
    }
}

int main(int count, char **arguments) {
    if (count < 3) {
        fputs("usage: slow_sync MICROSECONDS PROGRAM ARGUMENT...\n", stderr);
        return 2;
    }
    int syncs = hold_syncs();
    pid_t child = syncs < 0 ? -1 : fork();
    if (child == 0) {
        release_syncs(syncs, atol(arguments[1]) * 1000);
    }
    if (child > 0) {
        execvp(arguments[2], arguments + 2);
    }
    perror("slow_sync");
    return 1;
}
