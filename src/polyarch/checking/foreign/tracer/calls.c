/* The system calls that wait, tell the time or give randomness. */
#include "tracer.h"

#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/futex.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#define CORES 4           /* reported to the program: thread pools of one thread can deadlock */
#define FREE_POLLS 200    /* fruitless polls in a row after which a thread is in a busy loop */
#define FREE_LOOKS 20000  /* likewise, looks at the clock */
#define FREE_ROUNDS 1000  /* likewise, polls that find a file ready */
#define LONGEST_NAP 10000000L
#define MOST_POLLED 1024

enum { EPOLL_PWAIT2 = 441, FUTEX_WAITV = 449, FCHMODAT2 = 452 }; /* older headers lack them */

#define S(name) SYS_##name
/* Calls that run without a stop.  Every other call is either handled below or reported as unknown. */
static const short harmless[] = {
    S(write), S(writev), S(pwrite64), S(pwritev), S(pread64), S(preadv), S(open), S(openat), S(openat2),
    S(creat), S(close), S(close_range), S(stat), S(fstat), S(lstat), S(newfstatat), S(statx), S(statfs),
    S(fstatfs), S(lseek), S(access), S(faccessat), S(faccessat2), S(readlink), S(readlinkat), S(getdents),
    S(getdents64), S(getcwd), S(chdir), S(fchdir), S(rename), S(renameat), S(renameat2), S(mkdir), S(mkdirat),
    S(rmdir), S(link), S(linkat), S(unlink), S(unlinkat), S(symlink), S(symlinkat), S(chmod), S(fchmod),
    S(fchmodat), FCHMODAT2, S(chown), S(fchown), S(fchownat), S(umask), S(utimensat), S(truncate), S(ftruncate),
    S(fallocate), S(fadvise64), S(flock), S(fsync), S(fdatasync), S(sync_file_range), S(sendfile),
    S(copy_file_range), S(getxattr), S(lgetxattr), S(fgetxattr), S(listxattr), S(flistxattr), S(mknodat),
    S(ioctl), S(fcntl), S(dup), S(dup2), S(dup3), S(pipe), S(pipe2), S(eventfd), S(eventfd2), S(epoll_create),
    S(epoll_create1), S(epoll_ctl), S(memfd_create), S(mmap), S(munmap), S(mremap), S(mprotect), S(brk),
    S(madvise), S(msync), S(mincore), S(mlock), S(munlock), S(membarrier), S(get_mempolicy), S(mbind),
    S(pkey_alloc), S(pkey_free), S(pkey_mprotect), S(rt_sigaction), S(rt_sigprocmask), S(rt_sigreturn),
    S(rt_sigpending), S(sigaltstack), S(restart_syscall), S(clone), S(clone3), S(fork), S(vfork), S(execve),
    S(execveat), S(exit), S(set_tid_address), S(set_robust_list), S(arch_prctl), S(prctl), S(uname), S(sysinfo),
    S(getuid), S(geteuid), S(getgid), S(getegid), S(getresuid), S(getresgid), S(setresuid), S(setresgid),
    S(getgroups), S(capget), S(getpgrp), S(getpgid), S(setpgid), S(getsid), S(setsid), S(getrlimit),
    S(setrlimit), S(prlimit64), S(getpriority), S(setpriority), S(sched_getparam), S(sched_getscheduler),
    S(sched_setscheduler), S(sched_get_priority_max), S(sched_get_priority_min), S(clock_getres), S(socket),
    S(socketpair), S(bind), S(listen), S(shutdown), S(getsockname), S(getpeername), S(getsockopt),
    S(setsockopt), S(sendto), S(sendmsg), S(pidfd_open),
};

bool install_filter(void) {
    enum { COUNT = sizeof harmless / sizeof *harmless };
    struct sock_filter filter[COUNT + 6] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, arch)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, AUDIT_ARCH_X86_64, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
    };
    static_assert(COUNT < 256, "a jump has eight bits");
    for (int i = 0; i < COUNT; i++)
        filter[4 + i] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, harmless[i], COUNT - i, 0);
    filter[COUNT + 4] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRACE);
    filter[COUNT + 5] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW);
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
           prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){COUNT + 6, filter}) == 0;
}

/* -- time ------------------------------------------------------------------------------------------- */

/* A timespec (unit 1) or a timeval (unit 1000); NEVER for a null pointer. */
long read_span(Thread *t, long at, long unit) {
    long parts[2];
    if (!at) return NEVER;
    peek(t, at, parts, 16);
    return parts[0] >= NEVER / SECOND ? NEVER : parts[0] < 0 ? 0 : parts[0] * SECOND + parts[1] * unit;
}

void write_span(Thread *t, long at, long span, long unit) {
    poke(t, at, (long[]){span / SECOND, span % SECOND / unit}, 16);
}

/* What a clock shows at time 0. */
long origin(long clock) {
    switch ((int)clock) {
    case CLOCK_REALTIME: case CLOCK_REALTIME_COARSE: case CLOCK_REALTIME_ALARM: case CLOCK_TAI:
        return wall_at_zero;
    case CLOCK_MONOTONIC: case CLOCK_MONOTONIC_COARSE: case CLOCK_MONOTONIC_RAW: case CLOCK_BOOTTIME:
    case CLOCK_BOOTTIME_ALARM:
        return BOOT;
    }
    return 0; /* processor time */
}

/* The deadline of a timeout. */
long after(long span) { return span >= NEVER / 2 ? NEVER : now + (span > 0 ? span : 0) + SLACK; }

static void block(Thread *t, State state, long deadline) {
    t->polls = t->looks = t->rounds = 0;
    park(t, state, deadline);
}

/* Makes a thread that has spun too often rest, longer each time, so that virtual time passes; returns whether
 * it rests.  A program that is known to have a busy loop may spin much less. */
static bool rest(Thread *t, State state, long spins, long allowed) {
    static long rested;
    long excess = spins - (rested < SECOND ? allowed : allowed / 20);
    if (excess <= 0) return false;
    long nap = excess < 32 ? LONGEST_NAP >> (8 - excess / 4) : LONGEST_NAP;
    if (rested < SECOND && (rested += nap) >= SECOND)
        note("has a busy loop, which the tracer interrupts for up to %ld ms at a time", LONGEST_NAP / 1000000);
    park(t, state, now + nap);
    return true;
}

static void tell_time(Thread *t, long result) {
    answer(t, result);
    rest(t, NAP, ++t->looks, FREE_LOOKS);
}

/* -- files ------------------------------------------------------------------------------------------ */

static bool is_ready(Thread *t, int fd, short events) {
    struct pollfd one = {borrow(t, fd), events, 0};
    if (one.fd < 0) return true; /* the call will fail */
    int ready = poll(&one, 1, 0);
    close(one.fd);
    return ready > 0;
}

static int read_polled(Thread *t, struct pollfd *polled) {
    int count = t->regs.rsi > MOST_POLLED ? MOST_POLLED : t->regs.rsi;
    peek(t, t->regs.rdi, polled, count * sizeof *polled);
    return count;
}

static int selected(Thread *t) { return (unsigned)t->regs.rdi > FD_SETSIZE ? FD_SETSIZE : (int)t->regs.rdi; }

/* Whether the call at which a thread has stopped would return at once. */
bool files_ready(Thread *t) {
    long call = t->regs.orig_rax;
    if (call == SYS_poll || call == SYS_ppoll) {
        struct pollfd polled[MOST_POLLED];
        for (int i = read_polled(t, polled); i--;)
            if (polled[i].fd >= 0 && is_ready(t, polled[i].fd, polled[i].events)) return true;
        return false;
    }
    if (call != SYS_select && call != SYS_pselect6) return is_ready(t, t->regs.rdi, POLLIN);
    for (int writing = 0; writing < 2; writing++) {
        fd_set set;
        long at = writing ? t->regs.rdx : t->regs.rsi;
        if (at) peek(t, at, &set, (selected(t) + 63) / 64 * 8);
        for (int fd = 0; at && fd < selected(t); fd++)
            if (FD_ISSET(fd, &set) && is_ready(t, fd, writing ? POLLOUT : POLLIN)) return true;
    }
    return false;
}

/* Ends a thread's wait at its deadline. */
void expire(Thread *t) {
    long call = t->regs.orig_rax;
    if (t->state == NAP) {
        t->state = READY;
        return;
    }
    if (call == SYS_select || call == SYS_pselect6) {
        static const fd_set none;
        long sets[] = {t->regs.rsi, t->regs.rdx, t->regs.r10};
        for (int i = 0; i < 3; i++) poke(t, sets[i], &none, (selected(t) + 63) / 64 * 8);
        write_span(t, t->regs.r8, 0, 1);
    } else if (call == SYS_poll || call == SYS_ppoll) {
        struct pollfd polled[MOST_POLLED];
        int count = read_polled(t, polled);
        for (int i = 0; i < count; i++) polled[i].revents = 0;
        poke(t, t->regs.rdi, polled, count * sizeof *polled);
    }
    answer(t, t->state == FUTEX ? -ETIMEDOUT : t->state == SIGNALS ? -EAGAIN : 0);
}

/* An event loop that keeps waking itself may be waiting for time to pass, or for another thread, as V8's
 * incremental garbage collection does.  It then rests before each poll. */
static void on_ready(Thread *t) {
    t->polls = 0;
    if (++t->rounds % 2 || !rest(t, NAP, t->rounds, FREE_ROUNDS)) return;
    t->regs.rip -= 2; /* it repeats the call, because the file may not be ready any more */
    answer(t, t->regs.orig_rax);
    t->state = NAP;
}

static void wait_for_files(Thread *t, long timeout) {
    if (files_ready(t)) on_ready(t);
    else if (timeout) block(t, FILES, after(timeout));
    else if (t->looks = 0, !rest(t, FILES, ++t->polls, FREE_POLLS)) expire(t);
}

static long milliseconds(int timeout) { return timeout < 0 ? NEVER : timeout * 1000000L; }

static void on_read(Thread *t, bool may_block) {
    struct stat file;
    int fd = borrow(t, t->regs.rdi);
    if (fd < 0) return;
    fstat(fd, &file);
    bool waits = !S_ISREG(file.st_mode) && poll(&(struct pollfd){fd, POLLIN, 0}, 1, 0) <= 0;
    may_block = may_block && waits && !(fcntl(fd, F_GETFL) & O_NONBLOCK);
    close(fd);
    if (S_ISCHR(file.st_mode) && (file.st_rdev == makedev(1, 8) || file.st_rdev == makedev(1, 9))) {
        long target[2] = {t->regs.rsi, t->regs.rdx}; /* /dev/random or /dev/urandom */
        if (t->regs.orig_rax == SYS_readv) peek(t, t->regs.rsi, target, 16);
        answer(t, noise(t, target[0], target[1]));
    } else if (may_block) {
        block(t, FILES, NEVER);
    } else if (waits) {
        answer(t, -EAGAIN);
        rest(t, NAP, ++t->polls, FREE_POLLS);
    }
}

/* -- futexes ---------------------------------------------------------------------------------------- */

/* Wakes the longest waiters of a futex or, if `other` is given, moves them to that futex. */
static long wake(Thread *t, long word, int most, unsigned bits, long other) {
    bool shared = !(t->regs.rsi & FUTEX_PRIVATE_FLAG);
    long count = 0;
    for (; count < most && word != other; count++) {
        Thread *first = NULL;
        for (int i = 0; i < thread_count; i++) {
            Thread *w = threads[i];
            if (w->state == FUTEX && w->word == word && w->bits & bits && (shared || w->process == t->process) &&
                (!first || w->since < first->since))
                first = w;
        }
        if (!first) break;
        if (other) first->word = other;
        else answer(first, 0);
    }
    return count;
}

/* The kernel changes a futex when a thread exits, but cannot wake the threads that wait here. */
void wake_joiners(Process *process) {
    for (int i = 0; i < thread_count; i++) {
        Thread *w = threads[i];
        unsigned value;
        if (w->state != FUTEX || w->process != process) continue;
        peek(w, w->word, &value, 4);
        if (value != w->expected) answer(w, 0);
    }
}

static long wake_with_operation(Thread *t) {
    unsigned code = t->regs.r9;
    int old, operand = (int)(code << 8) >> 20, compared = (int)(code << 20) >> 20;
    if (code >> 31) operand = 1u << (operand & 31);
    peek(t, t->regs.r8, &old, 4);
    int results[8] = {operand, old + operand, old | operand, old & ~operand, old ^ operand};
    bool tests[16] = {old == compared, old != compared, old < compared, old <= compared, old > compared,
                      old >= compared};
    poke(t, t->regs.r8, &results[code >> 28 & 7], 4);
    long woken = wake(t, t->regs.rdi, t->regs.rdx, ~0u, 0);
    return woken + (tests[code >> 24 & 15] ? wake(t, t->regs.r8, t->regs.r10, ~0u, 0) : 0);
}

static void on_futex(Thread *t) {
    long word = t->regs.rdi, operation = (int)t->regs.rsi & FUTEX_CMD_MASK;
    unsigned value = t->regs.rdx, third = t->regs.r9, found;
    switch (operation) {
    case FUTEX_WAIT: case FUTEX_WAIT_BITSET: {
        peek(t, word, &found, 4);
        if (found != value) return answer(t, -EAGAIN);
        long timeout = read_span(t, t->regs.r10, 1);
        if (operation == FUTEX_WAIT_BITSET && timeout != NEVER)
            timeout -= now + (t->regs.rsi & FUTEX_CLOCK_REALTIME ? wall_at_zero : BOOT);
        t->word = word, t->expected = value, t->bits = operation == FUTEX_WAIT ? ~0u : third;
        return block(t, FUTEX, after(timeout));
    }
    case FUTEX_WAKE: return answer(t, wake(t, word, (int)value > 0 ? (int)value : 1, ~0u, 0));
    case FUTEX_WAKE_BITSET: return answer(t, wake(t, word, (int)value > 0 ? (int)value : 1, third, 0));
    case FUTEX_WAKE_OP: return answer(t, wake_with_operation(t));
    case FUTEX_REQUEUE: case FUTEX_CMP_REQUEUE: {
        peek(t, word, &found, 4);
        if (operation == FUTEX_CMP_REQUEUE && found != third) return answer(t, -EAGAIN);
        long woken = wake(t, word, value, ~0u, 0);
        return answer(t, woken + wake(t, word, t->regs.r10, ~0u, t->regs.r8));
    }
    }
    note("uses futex operation %ld, which the tracer does not know", operation);
}

/* -- children --------------------------------------------------------------------------------------- */

/* Performs wait4 or waitid without blocking; if no child has exited, the thread repeats the call later. */
static void wait_for_child(Thread *t) {
    struct user_regs_struct tried = t->regs;
    bool by_id = tried.orig_rax == SYS_waitid;
    unsigned long long *options = by_id ? &tried.r10 : &tried.rdx;
    if (*options & WNOHANG) return;
    *options |= WNOHANG;
    ptrace(PTRACE_SETREGS, t->tid, 0, &tried);
    if (!finish_call(t)) return;
    ptrace(PTRACE_GETREGS, t->tid, 0, &tried);
    siginfo_t child = {0};
    if (by_id) peek(t, tried.rdx, &child, sizeof child);
    if (tried.rax || child.si_pid) return answer(t, tried.rax);
    t->regs.rip -= 2; /* the length of the syscall instruction */
    answer(t, t->regs.orig_rax);
    block(t, CHILDREN, NEVER);
}

/* Handles the call at which a thread has stopped; returns whether the thread gives up its turn. */
bool on_call(Thread *t) {
    long a = t->regs.rdi, b = t->regs.rsi, c = t->regs.rdx, d = t->regs.r10, call = t->regs.orig_rax;
    static const char zeros[sizeof(struct rusage)];
    switch (call) {
    case SYS_clock_gettime: write_span(t, b, (now += TICK) + origin(a), 1), tell_time(t, 0); break;
    case SYS_gettimeofday:
        write_span(t, a, (now += TICK) + wall_at_zero, 1000), poke(t, b, zeros, 8), tell_time(t, 0);
        break;
    case SYS_time: {
        long seconds = ((now += TICK) + wall_at_zero) / SECOND;
        poke(t, a, &seconds, 8), tell_time(t, seconds);
        break;
    }
    case SYS_times: poke(t, a, zeros, 32), tell_time(t, ((now += TICK) + BOOT) / 10000000); break;
    case SYS_getrusage: poke(t, b, zeros, sizeof zeros), answer(t, 0); break;
    case SYS_getrandom: answer(t, noise(t, a, b)); break;
    case SYS_getcpu: poke(t, a, zeros, 4), poke(t, b, zeros, 4), answer(t, 0); break;
    case SYS_sched_getaffinity: poke(t, c, &(long){(1 << CORES) - 1}, 8), answer(t, 8); break;
    case SYS_sched_setaffinity: answer(t, 0); break;
    case SYS_getpid: answer(t, t->process->id); break;
    case SYS_getppid: answer(t, t->process->parent_id); break;
    case SYS_gettid: answer(t, t->id); break;
    /* Runtimes fall back to calls that the tracer knows. */
    case SYS_io_uring_setup: case SYS_rseq: case FUTEX_WAITV: case SYS_splice: answer(t, -ENOSYS); break;
    case SYS_sched_yield:
        now += TICK, answer(t, 0), rest(t, NAP, ++t->polls, FREE_POLLS);
        return true;
    case SYS_nanosleep: block(t, SLEEP, after(read_span(t, a, 1))); break;
    case SYS_clock_nanosleep:
        block(t, SLEEP, after(read_span(t, c, 1) - (b & TIMER_ABSTIME ? origin(a) + now : 0)));
        break;
    case SYS_futex: on_futex(t); break;
    case SYS_epoll_wait: case SYS_epoll_pwait: wait_for_files(t, milliseconds(d)); break;
    case EPOLL_PWAIT2: wait_for_files(t, read_span(t, d, 1)); break;
    case SYS_poll: wait_for_files(t, milliseconds(c)); break;
    case SYS_ppoll: wait_for_files(t, read_span(t, c, 1)); break;
    case SYS_select: wait_for_files(t, read_span(t, t->regs.r8, 1000)); break;
    case SYS_pselect6: wait_for_files(t, read_span(t, t->regs.r8, 1)); break;
    case SYS_read: case SYS_readv: case SYS_accept: case SYS_accept4: on_read(t, true); break;
    case SYS_recvfrom: on_read(t, !(d & MSG_DONTWAIT)); break;
    case SYS_recvmsg: on_read(t, !(c & MSG_DONTWAIT)); break;
    case SYS_connect: {
        sa_family_t family;
        peek(t, b, &family, sizeof family);
        if (family == AF_INET || family == AF_INET6) note("opens network connections, which are not simulated");
        break;
    }
    case SYS_wait4: case SYS_waitid: wait_for_child(t); break;
    case SYS_exit_group: t->exiting = true; break;
    default:
        if (!on_signal_call(t)) note("uses system call %ld, which the tracer does not know", call);
    }
    return false;
}
