/* Preloaded into a program, this shifts its clocks by the offsets on a shared dial (see dials.py).

   A wait with a timeout is cut into slices, so that it notices a leap, and its deadline stands on the dial meanwhile.
   The file is linked without a C library, so that one build serves glibc and musl. */
#define _GNU_SOURCE
#undef _FORTIFY_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <link.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/select.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000LL
#define MILLISECOND 1000000LL
#define NEVER (INT64_MAX / 4)
#define BRIEF (20 * MILLISECOND) /* a shorter wait is part of some work, and ends without permission */
#define ABANDONED (2 * SECOND)   /* a slot that has not been renewed for so long is free */
#define SLOTS 256
#ifndef SYS_epoll_pwait2
#define SYS_epoll_pwait2 441
#endif
/* Processor time for the first round of a loop that only counts, for each further round, and for all after a leap. */
#define COLD_ROUND (2 * MILLISECOND)
#define IDLE_ROUND 40000LL
#define ALL_ROUNDS (100 * MILLISECOND)
#define REAL(name) static typeof(name) *real; if (!real) real = next(#name)

enum { OPEN, FORKS_ONLY, CLOSED }; /* whose timeouts may end */
enum { FUTEX_WAIT = 0, FUTEX_WAIT_BITSET = 9, FUTEX_PRIVATE = 128, FUTEX_REALTIME = 256 };

struct slot { int64_t thread, deadline, length, renewed, is_fork; };
struct dial { int64_t passed, skew, slice, gate, has_alarm, has_timerfd, has_socket_timeout; struct slot slots[SLOTS]; int64_t napped, catches_up; };
struct wait { int64_t deadline, length; volatile struct slot *slot; };

static struct dial unconnected = {.slice = NEVER};
static volatile struct dial *dial = &unconnected;
static int (*read_clock)(clockid_t, struct timespec *);
static pid_t first_pid;

/* -- the functions that this file replaces --
   dlsym would need libdl in an older glibc, which small images lack, and it allocates memory. */

struct search { const char *name; int is_past_us; void *found; };

static int search_in(struct dl_phdr_info *object, size_t size, void *data) {
    struct search *search = data;
    ElfW(Dyn) *entry = 0;
    for (int i = 0; i < object->dlpi_phnum; i++)
        if (object->dlpi_phdr[i].p_type == PT_DYNAMIC) entry = (void *)(object->dlpi_addr + object->dlpi_phdr[i].p_vaddr);
    if (entry == _DYNAMIC) search->is_past_us = 1;
    if (!entry || entry == _DYNAMIC || !search->is_past_us) return 0;
    ElfW(Sym) *symbols = 0; char *names = 0; uint32_t *table = 0; uint16_t *versions = 0;
    for (; entry->d_tag; entry++) { /* glibc has made these addresses absolute, and musl has not */
        void *place = (void *)(entry->d_un.d_ptr + (entry->d_un.d_ptr < object->dlpi_addr ? object->dlpi_addr : 0));
        if (entry->d_tag == DT_SYMTAB) symbols = place;
        if (entry->d_tag == DT_STRTAB) names = place;
        if (entry->d_tag == DT_GNU_HASH) table = place;
        if (entry->d_tag == DT_VERSYM) versions = place;
    }
    if (!table) return 0;
    uint32_t hash = 5381, *buckets = table + 4 + 2 * table[2], *chain = buckets + table[0] - table[1];
    for (const char *letter = search->name; *letter; letter++) hash = hash * 33 + *letter;
    for (uint32_t i = buckets[hash % table[0]]; i; i = chain[i] & 1 ? 0 : i + 1) {
        int is_outdated = versions && versions[i] & 0x8000;
        int is_defined = symbols[i].st_shndx && ELF64_ST_TYPE(symbols[i].st_info) == STT_FUNC;
        if (is_defined && !is_outdated && !strcmp(names + symbols[i].st_name, search->name))
            return search->found = (void *)(object->dlpi_addr + symbols[i].st_value), 1;
    }
    return 0;
}

static void *next(const char *name) {
    struct search search = {name, 0, 0};
    dl_iterate_phdr(search_in, &search);
    return search.found;
}

static long kernel(long number, long a, long b, long c, long d, long e, long f) {
#if defined(__x86_64__)
    register long r10 __asm__("r10") = d, r8 __asm__("r8") = e, r9 __asm__("r9") = f;
    long result;
    __asm__ volatile("syscall" : "=a"(result) : "a"(number), "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9) : "rcx", "r11", "memory");
#elif defined(__aarch64__)
    register long x8 __asm__("x8") = number, x0 __asm__("x0") = a, x1 __asm__("x1") = b, x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d, x4 __asm__("x4") = e, x5 __asm__("x5") = f;
    __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4), "r"(x5) : "memory");
    long result = x0;
#else
#error "the clock needs x86-64 or ARM64"
#endif
    if (result >= 0 || result < -4095) return result;
    errno = -result;
    return -1;
}

__attribute__((constructor)) static void connect_the_dial(void) {
    int error = errno;
    read_clock = next("clock_gettime");
    first_pid = getpid();
    const char *path = getenv("POLYARCH_DIAL");
    int file = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    if (file >= 0) {
        void *shared = mmap(0, sizeof *dial, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
        if (shared != MAP_FAILED) dial = shared;
        close(file);
    }
    errno = error;
}

/* -- telling the time -- */

static int64_t ns(const struct timespec *t) { return t->tv_sec > NEVER / SECOND ? NEVER : t->tv_sec * SECOND + t->tv_nsec; }
static struct timespec spec(int64_t n) { return (struct timespec){n / SECOND, n % SECOND}; }
static int is_valid(const struct timespec *t) { return t && t->tv_sec >= 0 && t->tv_nsec >= 0 && t->tv_nsec < SECOND; }

static int64_t offset(clockid_t clock) {
    switch (clock) {
    case CLOCK_REALTIME: case CLOCK_REALTIME_COARSE: case CLOCK_TAI: return dial->passed + dial->skew;
    case CLOCK_MONOTONIC: case CLOCK_MONOTONIC_COARSE: case CLOCK_MONOTONIC_RAW: case CLOCK_BOOTTIME: return dial->passed;
    default: return 0;
    }
}

static int read_actual(clockid_t clock, struct timespec *t) {
    return read_clock ? read_clock(clock, t) : kernel(SYS_clock_gettime, clock, (long)t, 0, 0, 0, 0);
}

static int64_t actual(clockid_t clock) { struct timespec t = {0}; read_actual(clock, &t); return ns(&t); }
static int64_t now(clockid_t clock) { return actual(clock) + offset(clock); }

int clock_gettime(clockid_t clock, struct timespec *t) {
    int result = read_actual(clock, t);
    if (!result) *t = spec(ns(t) + offset(clock));
    return result;
}

int shifted_gettimeofday(struct timeval *t, void *zone) __asm__("gettimeofday"); /* the header forbids a null pointer */
int shifted_gettimeofday(struct timeval *t, void *zone) {
    int64_t n = now(CLOCK_REALTIME);
    if (t) *t = (struct timeval){n / SECOND, n % SECOND / 1000};
    return zone ? kernel(SYS_gettimeofday, 0, (long)zone, 0, 0, 0, 0) : 0;
}

time_t time(time_t *t) { time_t n = now(CLOCK_REALTIME) / SECOND; return t ? *t = n : n; }

/* gunicorn before 21 touches a deleted file as its heartbeat, and kills a worker whose file looks old. */
static int status_of(int file, struct stat *status) {
    int result = kernel(SYS_fstat, file, (long)status, 0, 0, 0, 0);
    if (!result && !status->st_nlink) status->st_ctim = spec(ns(&status->st_ctim) + offset(CLOCK_REALTIME));
    return result;
}
int shifted_fstat(int, struct stat *) __asm__("fstat") __attribute__((alias("status_of")));
int shifted_fstat64(int, struct stat *) __asm__("fstat64") __attribute__((alias("status_of")));
int old_fstat64(int version, int file, struct stat *status) __asm__("__fxstat64");
int old_fstat64(int version, int file, struct stat *status) { return status_of(file, status); }

/* -- one wait -- */

static struct wait wait_for(int64_t length) { return (struct wait){now(CLOCK_MONOTONIC) + length, length, 0}; }
static struct wait wait_until(clockid_t clock, const struct timespec *t) { return wait_for(ns(t) - now(clock)); }
static int64_t left_of(struct wait *wait) { int64_t left = wait->deadline - now(CLOCK_MONOTONIC); return left > 0 ? left : 0; }

/* A thread finds its former slot again, because a condition variable returns after each slice. */
static void publish(struct wait *wait, int64_t real_time) {
    int64_t thread = kernel(SYS_gettid, 0, 0, 0, 0, 0, 0);
    for (int i = 0; i < SLOTS; i++) {
        volatile struct slot *slot = &dial->slots[(thread + i) % SLOTS];
        int64_t renewed = slot->renewed;
        if (slot->thread != thread && renewed > real_time - ABANDONED) continue;
        if (!__sync_bool_compare_and_swap(&slot->renewed, renewed, real_time)) continue;
        int is_continued = slot->thread == thread && llabs(slot->deadline - wait->deadline) < BRIEF;
        if (is_continued) wait->length = slot->length;
        slot->thread = thread, slot->is_fork = getpid() != first_pid;
        slot->length = wait->length, slot->deadline = wait->deadline;
        wait->slot = slot;
        return;
    }
}

/* How long to wait next.  All slices end at the same moments, so that the system is quiet in between. */
static int64_t slice_of(struct wait *wait) {
    int64_t left = left_of(wait), slice = dial->slice, real_time = actual(CLOCK_MONOTONIC);
    if (wait->length < BRIEF && left) dial->napped = real_time;
    if (wait->length < BRIEF) return left;
    if (!wait->slot) publish(wait, real_time);
    if (wait->slot) wait->slot->renewed = real_time;
    slice -= real_time % slice;
    return (left || dial->gate == OPEN) && left < slice ? left : slice;
}

static int is_over(struct wait *wait) {
    if (left_of(wait)) return 0;
    int64_t gate = dial->gate;
    return wait->length < BRIEF || gate == OPEN || (gate == FORKS_ONLY && getpid() != first_pid);
}

/* A loop that counts short sleeps must make all that a leap has skipped.  So after a leap, the same sleep ends at
   once until the thread has caught up.  That stops as soon as the loop does anything else, so a timer fires once. */
static thread_local __attribute__((tls_model("initial-exec"))) struct { int64_t behind, length, allowed, last; } loop;

static void note_lateness(struct wait *wait) {
    loop.behind = dial->catches_up ? now(CLOCK_MONOTONIC) - wait->deadline : 0;
    if (loop.behind < wait->length) return;
    loop.length = wait->length;
    loop.allowed = actual(CLOCK_THREAD_CPUTIME_ID) + COLD_ROUND, loop.last = loop.allowed + ALL_ROUNDS;
}

static int is_skipped(struct wait *wait) {
    int is_the_same = wait->length >= BRIEF && llabs(wait->length - loop.length) < loop.length / 3;
    if (loop.behind >= wait->length && is_the_same) {
        int64_t spent = actual(CLOCK_THREAD_CPUTIME_ID);
        loop.behind -= wait->length, loop.allowed += IDLE_ROUND;
        if (spent < loop.allowed && spent < loop.last) return 1;
    }
    return loop.behind = 0;
}

static void end(struct wait *wait) { if (wait->slot) wait->slot->renewed = 0, wait->slot->deadline = 0; }

/* Makes a call with the timeout ``part``, until it has another result than a timeout, or the wait is over. */
#define SLICED(wait, call, has_timed_out) \
    long result; \
    do { struct timespec part = spec(slice_of(&wait)); result = call; } while ((has_timed_out) && !is_over(&wait)); \
    end(&wait)

static int in_ms(struct timespec t) { return (ns(&t) + MILLISECOND - 1) / MILLISECOND; }
static struct timespec from_now(clockid_t clock, struct timespec t) { return spec(actual(clock) + ns(&t)); }
#define FROM_NOW(clock) (part = from_now(clock, part), &part)

/* -- sleeping -- */

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *t, struct timespec *left) {
    REAL(clock_nanosleep);
    int is_shifted = clock == CLOCK_REALTIME || clock == CLOCK_MONOTONIC || clock == CLOCK_BOOTTIME;
    if (!is_valid(t) || !is_shifted) return real(clock, flags, t, left);
    struct wait wait = flags & TIMER_ABSTIME ? wait_until(clock, t) : wait_for(ns(t));
    if (is_skipped(&wait)) return 0;
    SLICED(wait, real(CLOCK_MONOTONIC, 0, &part, 0), !result);
    note_lateness(&wait);
    if (result && left && !(flags & TIMER_ABSTIME)) *left = spec(left_of(&wait));
    return result;
}

int nanosleep(const struct timespec *t, struct timespec *left) {
    int error = clock_nanosleep(CLOCK_MONOTONIC, 0, t, left);
    return error ? (errno = error, -1) : 0;
}

unsigned sleep(unsigned seconds) { struct timespec t = {seconds, 0}; return nanosleep(&t, &t) ? t.tv_sec : 0; }
int usleep(useconds_t microseconds) { struct timespec t = spec(microseconds * 1000LL); return nanosleep(&t, 0); }

int sigtimedwait(const sigset_t *signals, siginfo_t *about, const struct timespec *t) {
    REAL(sigtimedwait);
    if (!is_valid(t)) return real(signals, about, t);
    struct wait wait = wait_for(ns(t));
    SLICED(wait, real(signals, about, &part), result < 0 && errno == EAGAIN);
    return result;
}

/* -- waiting for files -- */

int ppoll(struct pollfd *files, nfds_t count, const struct timespec *t, const sigset_t *mask) {
    REAL(ppoll);
    if (!is_valid(t)) return real(files, count, t, mask);
    struct wait wait = wait_for(ns(t));
    SLICED(wait, real(files, count, &part, mask), !result);
    return result;
}

int poll(struct pollfd *files, nfds_t count, int ms) {
    struct timespec t = spec(ms * MILLISECOND);
    return ppoll(files, count, ms < 0 ? 0 : &t, 0);
}

int __poll_chk(struct pollfd *files, nfds_t count, int ms, size_t size) { return poll(files, count, ms); }

int epoll_pwait(int file, struct epoll_event *events, int most, int ms, const sigset_t *mask) {
    REAL(epoll_pwait);
    if (ms <= 0) return real(file, events, most, ms, mask);
    struct wait wait = wait_for(ms * MILLISECOND);
    SLICED(wait, real(file, events, most, in_ms(part), mask), !result);
    return result;
}

int epoll_pwait2(int file, struct epoll_event *events, int most, const struct timespec *t, const sigset_t *mask) {
    if (!is_valid(t)) return kernel(SYS_epoll_pwait2, file, (long)events, most, (long)t, (long)mask, _NSIG / 8);
    struct wait wait = wait_for(ns(t));
    SLICED(wait, kernel(SYS_epoll_pwait2, file, (long)events, most, (long)&part, (long)mask, _NSIG / 8), !result);
    return result;
}

int epoll_wait(int file, struct epoll_event *events, int most, int ms) { return epoll_pwait(file, events, most, ms, 0); }

static void copy_sets(fd_set **to, fd_set **from, size_t size) {
    for (int i = 0; i < 3; i++) if (to[i] && from[i]) memcpy(to[i], from[i], size);
}

int pselect(int count, fd_set *reads, fd_set *writes, fd_set *errors, const struct timespec *t, const sigset_t *mask) {
    REAL(pselect);
    if (!is_valid(t) || count < 0 || count > 64 * FD_SETSIZE) return real(count, reads, writes, errors, t, mask);
    long saved[3][count / 64 + 1]; /* a set may be larger or smaller than its type */
    size_t size = (count + 63) / 64 * sizeof(long);
    fd_set *sets[] = {reads, writes, errors}, *asked[] = {(fd_set *)saved[0], (fd_set *)saved[1], (fd_set *)saved[2]};
    copy_sets(asked, sets, size);
    struct wait wait = wait_for(ns(t));
    SLICED(wait, (copy_sets(sets, asked, size), real(count, reads, writes, errors, &part, mask)), !result);
    return result;
}

int select(int count, fd_set *reads, fd_set *writes, fd_set *errors, struct timeval *t) {
    if (!t) return pselect(count, reads, writes, errors, 0, 0);
    struct timespec length = {t->tv_sec + t->tv_usec / 1000000, t->tv_usec % 1000000 * 1000};
    struct wait whole = wait_for(ns(&length));
    int result = pselect(count, reads, writes, errors, &length, 0);
    int64_t left = left_of(&whole);
    *t = (struct timeval){left / SECOND, left % SECOND / 1000};
    return result;
}

/* -- waiting for other threads -- */

int sem_timedwait(sem_t *semaphore, const struct timespec *t) {
    REAL(sem_timedwait);
    if (!is_valid(t)) return real(semaphore, t);
    struct wait wait = wait_until(CLOCK_REALTIME, t);
    if (is_skipped(&wait)) return sem_trywait(semaphore) ? (errno = ETIMEDOUT, -1) : 0;
    SLICED(wait, real(semaphore, FROM_NOW(CLOCK_REALTIME)), result && errno == ETIMEDOUT);
    if (result) note_lateness(&wait);
    return result;
}

int sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *t) {
    REAL(sem_clockwait);
    if (!is_valid(t)) return real(semaphore, clock, t);
    struct wait wait = wait_until(clock, t);
    if (is_skipped(&wait)) return sem_trywait(semaphore) ? (errno = ETIMEDOUT, -1) : 0;
    SLICED(wait, real(semaphore, clock, FROM_NOW(clock)), result && errno == ETIMEDOUT);
    if (result) note_lateness(&wait);
    return result;
}

/* Waiting again could miss a signal.  POSIX allows a wake-up without a cause, after which the caller waits again. */
static int after_a_slice(struct wait *wait, int result) {
    if (result == ETIMEDOUT && !is_over(wait)) return 0;
    end(wait);
    return result;
}

int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t clock, const struct timespec *t) {
    REAL(pthread_cond_clockwait);
    if (!is_valid(t)) return real(condition, mutex, clock, t);
    struct wait wait = wait_until(clock, t);
    struct timespec part = spec(slice_of(&wait));
    return after_a_slice(&wait, real(condition, mutex, clock, FROM_NOW(clock)));
}

/* Where the two libraries keep the clock of a condition variable is private, but its deadline tells. */
int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *t) {
    REAL(pthread_cond_timedwait);
    int is_near = is_valid(t) && t->tv_sec < 3000000000;
    clockid_t clock = is_near && t->tv_sec > 1500000000 ? CLOCK_REALTIME : CLOCK_MONOTONIC;
    if (!is_near) return real(condition, mutex, t);
    struct wait wait = wait_until(clock, t);
    struct timespec part = spec(slice_of(&wait));
    return after_a_slice(&wait, real(condition, mutex, FROM_NOW(clock)));
}

/* Rust and C++ wait for a futex themselves. */
long syscall(long number, ...) {
    long a[6];
    va_list arguments;
    va_start(arguments, number);
    for (int i = 0; i < 6; i++) a[i] = va_arg(arguments, long);
    va_end(arguments);
    if (number == SYS_clock_gettime && a[1]) return clock_gettime(a[0], (struct timespec *)a[1]);
    if (number == SYS_epoll_pwait2) return epoll_pwait2(a[0], (void *)a[1], a[2], (void *)a[3], (void *)a[4]);
    int operation = a[1] & ~(FUTEX_PRIVATE | FUTEX_REALTIME);
    int is_wait = number == SYS_futex && (operation == FUTEX_WAIT || operation == FUTEX_WAIT_BITSET);
    const struct timespec *t = (void *)a[3];
    loop.behind = 0;
    if (!is_wait || !is_valid(t)) return kernel(number, a[0], a[1], a[2], a[3], a[4], a[5]);
    clockid_t clock = a[1] & FUTEX_REALTIME ? CLOCK_REALTIME : CLOCK_MONOTONIC;
    struct wait wait = operation == FUTEX_WAIT ? wait_for(ns(t)) : wait_until(clock, t);
    SLICED(wait, kernel(number, a[0], a[1], a[2], (long)(operation == FUTEX_WAIT ? &part : FROM_NOW(clock)), a[4], a[5]),
           result < 0 && errno == ETIMEDOUT);
    return result;
}

/* -- the deeds that end a loop's catching up -- */

#define DEED(type, name, parameters, ...) \
    type name parameters { REAL(name); loop.behind = 0; return real(__VA_ARGS__); }

DEED(ssize_t, write, (int file, const void *data, size_t size), file, data, size)
DEED(ssize_t, writev, (int file, const struct iovec *parts, int count), file, parts, count)
DEED(ssize_t, pwrite, (int file, const void *data, size_t size, off_t at), file, data, size, at)
DEED(ssize_t, send, (int file, const void *data, size_t size, int flags), file, data, size, flags)
DEED(ssize_t, sendmsg, (int file, const struct msghdr *message, int flags), file, message, flags)
DEED(int, fchmod, (int file, mode_t mode), file, mode)
DEED(int, futimens, (int file, const struct timespec times[2]), file, times)
DEED(int, sem_post, (sem_t *semaphore), semaphore)

ssize_t large_pwrite(int, const void *, size_t, off_t) __asm__("pwrite64") __attribute__((alias("pwrite")));

ssize_t noted_sendto(int, const void *, size_t, int, const void *, socklen_t) __asm__("sendto"); /* the headers differ */
ssize_t noted_sendto(int file, const void *data, size_t size, int flags, const void *to, socklen_t length) {
    static typeof(noted_sendto) *real;
    if (!real) real = next("sendto");
    loop.behind = 0;
    return real(file, data, size, flags, to, length);
}

/* -- timers of the kernel, which keep the real time: the dial only says that there are some -- */

unsigned alarm(unsigned seconds) {
    REAL(alarm);
    dial->has_alarm = seconds > 0;
    return real(seconds);
}

int timerfd_settime(int file, int flags, const struct itimerspec *t, struct itimerspec *old) {
    REAL(timerfd_settime);
    if (!t || !ns(&t->it_value)) return real(file, flags, t, old);
    dial->has_timerfd = 1;
    struct itimerspec shifted = *t;
    if (flags & TFD_TIMER_ABSTIME) {
        int64_t moment = ns(&t->it_value) - offset(t->it_value.tv_sec > 1500000000 ? CLOCK_REALTIME : CLOCK_MONOTONIC);
        shifted.it_value = spec(moment > 0 ? moment : 1);
    }
    return real(file, flags, &shifted, old);
}

int setsockopt(int file, int level, int name, const void *value, socklen_t size) {
    int result = kernel(SYS_setsockopt, file, level, name, (long)value, size, 0);
    const struct timeval *t = value;
    if (!result && level == SOL_SOCKET && name == SO_RCVTIMEO && (t->tv_sec || t->tv_usec)) dial->has_socket_timeout = 1;
    return result;
}
