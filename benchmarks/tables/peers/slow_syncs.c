// Runs PROGRAM, and delays each of its syncs by a millisecond. A preloaded library would miss those of Go programs.

#define _GNU_SOURCE
#include <err.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { DELAY_US = 1000, SYNCS_AT_ONCE = 8 };

static int listener;

static void *delay_syncs(void *unused) {
    for (;;) {
        struct seccomp_notif call = {0};
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) continue;
        usleep(DELAY_US);
        struct seccomp_notif_resp response = {.id = call.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
        ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
    }
    return unused;
}

int main(int count, char **arguments) {
    (void)count;
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
    if (listener < 0) err(1, "seccomp");
    // The program keeps this process id, so that its caller can measure and kill it.
    pid_t program = getpid(), child = fork();
    if (child > 0) execv(PROGRAM, arguments);
    if (child != 0) err(1, "start %s", PROGRAM);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != program) return 0;
    prctl(PR_SET_TIMERSLACK, 1);
    pthread_t thread;
    for (int number = 1; number < SYNCS_AT_ONCE; number++) pthread_create(&thread, NULL, delay_syncs, NULL);
    delay_syncs(NULL);
}
