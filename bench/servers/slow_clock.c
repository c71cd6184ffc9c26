/* Slows the clocks of a process that loads this library with LD_PRELOAD. `slow_clock.py` builds it, and writes
 * the file that SLOW_CLOCK names. Covers the calls that CPython and trio make.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define FILE_BYTES 4096
#define REAL(name) static __typeof__(name) *real; if (!real) real = dlsym(RTLD_NEXT, #name)

/* `since` is a real monotonic time, and `lost` the seconds by which the slow clock was behind then. */
struct period { double factor, lost, since; };
/* In the order of time, and followed by zeros. */
static volatile struct period unslowed[2] = {{1, 0, 0}}, *periods = unslowed;

__attribute__((constructor)) static void open_clock(void) {
    const char *path = getenv("SLOW_CLOCK");
    if (!path) return;
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if ((periods = mmap(0, FILE_BYTES, PROT_READ, MAP_SHARED, file, 0)) == MAP_FAILED) abort();
    close(file);
}

static double seconds(const struct timespec *t) { return t->tv_sec + t->tv_nsec / 1e9; }

static struct timespec spec(double s) { return (struct timespec){(time_t)s, (long)((s - (time_t)s) * 1e9)}; }

static double real_now(clockid_t id) {
    REAL(clock_gettime);
    struct timespec t;
    real(id, &t);
    return seconds(&t);
}

static struct period period_at(double now) {
    volatile struct period *period = periods;
    while (period[1].since && period[1].since <= now) period++;
    return *period;
}

static double factor(void) { return period_at(real_now(CLOCK_MONOTONIC)).factor; }

static double slow_now(clockid_t id) {
    double now = real_now(CLOCK_MONOTONIC);
    struct period period = period_at(now);
    return (id == CLOCK_MONOTONIC ? now : real_now(id)) - period.lost - (now - period.since) * (1 - 1 / period.factor);
}

static struct timespec real_deadline(clockid_t id, const struct timespec *slow) {
    double left = seconds(slow) - slow_now(id);
    return spec(real_now(id) + (left > 0 ? left * factor() : 0));
}

static int real_ms(int ms) {
    double longer = ms * factor();
    return ms <= 0 ? ms : longer < 2e9 ? (int)longer : 2e9;
}

int clock_gettime(clockid_t id, struct timespec *t) {
    REAL(clock_gettime);
    if (id != CLOCK_MONOTONIC && id != CLOCK_REALTIME && id != CLOCK_BOOTTIME) return real(id, t);
    *t = spec(slow_now(id));
    return 0;
}

int epoll_wait(int fd, struct epoll_event *events, int count, int ms) {
    REAL(epoll_wait);
    return real(fd, events, count, real_ms(ms));
}

int poll(struct pollfd *fds, nfds_t count, int ms) {
    REAL(poll);
    return real(fds, count, real_ms(ms));
}

int sem_clockwait(sem_t *semaphore, clockid_t id, const struct timespec *t) {
    REAL(sem_clockwait);
    struct timespec until = real_deadline(id, t);
    return real(semaphore, id, &until);
}

/* Builds for an old glibc, such as conda-forge's, call this one instead. */
int sem_timedwait(sem_t *semaphore, const struct timespec *t) { return sem_clockwait(semaphore, CLOCK_REALTIME, t); }

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *lock, const struct timespec *t) {
    REAL(pthread_cond_timedwait);
    /* The condition does not reveal its clock, but no machine has been running for 30 years. */
    struct timespec until = real_deadline(t->tv_sec > 1e9 ? CLOCK_REALTIME : CLOCK_MONOTONIC, t);
    return real(condition, lock, &until);
}

int clock_nanosleep(clockid_t id, int flags, const struct timespec *t, struct timespec *left) {
    REAL(clock_nanosleep);
    struct timespec until = flags & TIMER_ABSTIME ? real_deadline(id, t) : spec(seconds(t) * factor());
    return real(id, flags, &until, left);
}
