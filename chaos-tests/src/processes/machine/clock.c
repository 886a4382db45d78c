// Lets a process see another time of day: preloaded, it answers for the C library. Only CLOCK_REALTIME differs, by the
// milliseconds in CLOCK_AHEAD_MS. (libfaketime cannot be preloaded into a program that brings an allocator of its own: it
// makes the C library free memory before that one is ready.)

#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = (int)syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && clock == CLOCK_REALTIME) {
        const char *text = getenv("CLOCK_AHEAD_MS");
        long long ahead_ms = text ? atoll(text) : 0;
        long long nanoseconds = now->tv_nsec + ahead_ms % 1000 * 1000000;
        now->tv_sec += ahead_ms / 1000 + (nanoseconds >= 1000000000) - (nanoseconds < 0);
        now->tv_nsec = (nanoseconds + 1000000000) % 1000000000;
    }
    return result;
}
