/* What the parts of the tracer share.  __init__.py describes how it works. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/user.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

/* Times are nanoseconds of virtual time. */
#define SECOND 1000000000L
#define NEVER (1L << 62)
#define BOOT (1000 * SECOND) /* the monotonic clock at time 0 */
#define TICK 200L            /* each look at a clock takes this long, so that clocks always advance */
#define SLACK 50000L         /* each timeout is this much late, as on Linux */

typedef enum {
    GONE,
    READY,
    FUTEX,
    SLEEP,
    FILES,    /* waits for file descriptors */
    SIGNALS,  /* waits for a signal */
    CHILDREN, /* waits for a child to exit, then repeats its call */
    VFORK,    /* waits until its child has called exec */
    NAP,      /* is in a busy loop, and rests */
    OUTSIDE,  /* is blocked in the kernel, in a call that the tracer does not control */
} State;

typedef struct {
    pid_t pid;
    int id, parent_id; /* what getpid and getppid return */
    int pidfd;
    bool alive;
    long clock; /* the address of its clock, if it has one */
    long step, worked; /* its processor seconds when they were first read in that step */
} Process;

typedef struct {
    pid_t tid;
    int id; /* what gettid returns */
    Process *process;
    State state;
    long deadline, since;
    struct user_regs_struct regs;
    bool stopped, exiting;
    int status;     /* of its latest stop */
    int signal;     /* to deliver when it continues */
    bool signalled; /* a signal may be pending */
    pid_t vforked;
    long word; /* the futex that it waits for */
    unsigned expected, bits;
    long polls, looks; /* fruitless polls, and looks at the clock, since it last waited */
    long rounds;       /* likewise, polls that found a file ready */
} Thread;

extern Thread **threads;
extern int thread_count;
extern long now, wall_at_zero;

/* tracer.c */
void peek(Thread *t, long at, void *to, long size);
void poke(Thread *t, long at, const void *from, long size);
long noise(Thread *t, long at, long size);
void answer(Thread *t, long result);
void park(Thread *t, State state, long deadline);
[[gnu::format(printf, 1, 2)]] void note(const char *format, ...);
bool finish_call(Thread *t);
void reap(Process *process);
int borrow(Thread *t, int fd);
bool read_proc(Thread *t, const char *name, char *text, int size);

/* calls.c */
bool install_filter(void);
bool on_call(Thread *t);
bool files_ready(Thread *t);
void expire(Thread *t);
void wake_joiners(Process *process);
long read_span(Thread *t, long at, long unit);
void write_span(Thread *t, long at, long span, long unit);
long origin(long clock);
long after(long span);

/* clock.c */
void prepare_program(Thread *t);
void set_clock(Thread *t);
void read_clock(Thread *t);

/* signals.c */
bool on_signal_call(Thread *t);
bool interrupt(Thread *t);
long fire_timers(void);
