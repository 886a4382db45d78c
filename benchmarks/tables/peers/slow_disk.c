// Runs PROGRAM, and delays each of its syncs by a millisecond. A preloaded library would miss those of Go programs.
//
// With READS_ONCE_THERE_IS, it instead delays each read at an offset, as soon as the file of that name exists.
// Sockets, pipes and eventfds have no offsets, so their reads never stop here. Neither do reads through mmap.

#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { DELAY_NS = 1000000, SECOND_NS = 1000000000, CALLS_AT_ONCE = 4096 };

#define ON_CALL(number, action) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, number, 0, 1), BPF_STMT(BPF_RET | BPF_K, action)

static struct sock_filter rules[] = {
    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
#ifdef READS_ONCE_THERE_IS
    ON_CALL(SYS_pread64, SECCOMP_RET_USER_NOTIF),
    ON_CALL(SYS_preadv, SECCOMP_RET_USER_NOTIF),
    ON_CALL(SYS_preadv2, SECCOMP_RET_USER_NOTIF),
    // Reads through a ring would not be delayed.
    ON_CALL(SYS_io_uring_setup, SECCOMP_RET_ERRNO | ENOSYS),
#else
    ON_CALL(SYS_fsync, SECCOMP_RET_USER_NOTIF),
    ON_CALL(SYS_fdatasync, SECCOMP_RET_USER_NOTIF),
#endif
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
};

static int listener;

// A ring of the calls that wait. All wait equally long, so the oldest is due first.
static struct {
    uint64_t id;
    int64_t due_ns;
} waiting[CALLS_AT_ONCE];
static size_t received, released;

static int64_t now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * SECOND_NS + now.tv_nsec;
}

static bool is_slow(void) {
#ifdef READS_ONCE_THERE_IS
    static bool has_begun;
    if (!has_begun) has_begun = access(READS_ONCE_THERE_IS, F_OK) == 0;
    return has_begun;
#else
    return true;
#endif
}

static void receive(void) {
    struct seccomp_notif call = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) return;
    size_t place = received++ % CALLS_AT_ONCE;
    waiting[place].id = call.id;
    waiting[place].due_ns = now_ns() + (is_slow() ? DELAY_NS : 0);
}

// Lets the calls go on that are due. Gives the time until the next one is, or 0 if none waits.
static int64_t release(void) {
    for (; released < received; released++) {
        size_t place = released % CALLS_AT_ONCE;
        int64_t left_ns = waiting[place].due_ns - now_ns();
        if (left_ns > 0) return left_ns;
        struct seccomp_notif_resp response = {.id = waiting[place].id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
        ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
    }
    return 0;
}

static void delay_calls(void) {
    for (;;) {
        struct timespec left = {.tv_nsec = release()};
        bool has_room = received - released < CALLS_AT_ONCE;
        struct pollfd calls = {.fd = listener, .events = has_room ? POLLIN : 0};
        ppoll(&calls, 1, left.tv_nsec > 0 ? &left : NULL, NULL);
        if (calls.revents & POLLIN) receive();
    }
}

int main(int count, char **arguments) {
    (void)count;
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
    // A disk does not wait for a core. Only root may ask for this; for others a busy machine adds to the delay.
    setpriority(PRIO_PROCESS, 0, -20);
    delay_calls();
}
