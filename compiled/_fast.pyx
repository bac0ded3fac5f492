"""What the compiled kernel has in C where the Python kernel has Python, by the same names: the queue of
events and the trace (``runtimes/sim/agenda.py``), calls (``core/messages.py``), sizes of frames
(``runtimes/sim/sending.py``), random words (``core/randomness.py``); and tests of types, which there are
generated code (``core/shapes.py``)."""

cimport cython
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from cpython.memoryview cimport PyMemoryView_FromMemory
from cpython.buffer cimport PyBUF_READ
from cpython.exc cimport PyErr_CheckSignals
from cpython.object cimport PyObject_RichCompareBool
from cpython.ref cimport Py_INCREF
from libc.string cimport memcpy, memmove, memset
from zlib import crc32

from polyarch.core.wire import encode

cdef extern from "Python.h":
    bint PyUnicode_IS_ASCII(object)
    long long PyLong_AsLongLongAndOverflow(object, int *) except? -1
    void PyObject_GC_UnTrack(void *)
    ctypedef struct PyAsyncMethods:
        void *am_send
    ctypedef struct PyTypeObject:
        PyAsyncMethods *tp_as_async

cdef extern from *:
    int clz "__builtin_clzll"(unsigned long long) nogil
    int ctz "__builtin_ctzll"(unsigned long long) nogil


cdef extern from *:
    """
    /* Memory for Python's small objects in huge pages: a simulation of 100,000 nodes touches hundreds of
       megabytes in no order, and with small pages a third of its time goes into finding them. */
    #include <sys/mman.h>
    #define CHUNK ((size_t)64 << 20)
    #define HUGE_PAGE ((size_t)2 << 20)

    #ifdef MADV_HUGEPAGE
    static char *next_arena, *last_arena;

    static void *allocate_arena(void *context, size_t size)
    {
        (void)context;
        if (next_arena == NULL || next_arena + size > last_arena) {
            char *chunk = mmap(
                NULL, CHUNK + HUGE_PAGE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
            if (chunk == MAP_FAILED)
                return NULL;
            next_arena = (char *)(((size_t)chunk + HUGE_PAGE - 1) & ~(HUGE_PAGE - 1));
            last_arena = next_arena + CHUNK;
            madvise(next_arena, CHUNK, MADV_HUGEPAGE);
        }
        next_arena += size;
        return next_arena - size;
    }

    static void free_arena(void *context, void *arena, size_t size)
    {
        (void)context;
        munmap(arena, size);
    }

    static void use_huge_pages(void)
    {
        PyObjectArenaAllocator arenas = {NULL, allocate_arena, free_arena};
        PyObject_SetArenaAllocator(&arenas);
    }
    #else
    static void use_huge_pages(void) {}
    #endif
    """
    void use_huge_pages()


cdef enum:
    INSERTION_SORTED = 24  # a bucket with up to this many events is sorted by insertion,
    RADIX_SORTED = 2048  # with up to this many by digits; a larger one is split
    MOST_MOVED = 256  # events that are moved to make room for a new one
    WINDOW = 128  # events that are sorted in advance, for prefetching
    LEVELS = 11  # digits of a time, of 6 bits each
    MANY_NODES = 4000  # with this many nodes, the memory of events is prefetched
    STAGES = 5  # of ``foresee``
    AHEAD = 3  # events between two stages of prefetching


cdef inline Py_ssize_t of_number(long long number) noexcept:
    """Bytes of an integer in MessagePack."""
    if number < 0:
        number = -number - 1
        return 1 if number < 32 else 2 if number < 1 << 7 else 3 if number < 1 << 15 else (
            5 if number < 1LL << 31 else 9)
    return 1 if number < 128 else 2 if number < 1 << 8 else 3 if number < 1 << 16 else (
        5 if number < 1LL << 32 else 9)


cdef inline Py_ssize_t of_head(Py_ssize_t length, Py_ssize_t tiny, Py_ssize_t small) noexcept:
    """Bytes that tell a length."""
    return 1 if length < tiny else 2 if length < small else 3 if length < 1 << 16 else 5


cdef Py_ssize_t of_value(object value, int depth=0) except -1:
    """Bytes of a value; what is not simple is encoded to know it."""
    cdef Py_ssize_t size
    cdef long long number
    cdef int overflow = 0
    if type(value) is str:
        if PyUnicode_IS_ASCII(value):
            return of_head(len(<str>value), 32, 256) + len(<str>value)
    elif type(value) is int:
        number = PyLong_AsLongLongAndOverflow(value, &overflow)
        if not overflow:
            return of_number(number)
    elif type(value) is tuple and depth < 50:
        size = of_head(len(<tuple>value), 16, 0)
        for part in <tuple>value:
            size += of_value(part, depth + 1)
        return size
    elif value is None or type(value) is bool:
        return 1
    elif type(value) is float:
        return 9
    elif type(value) is bytes:
        return of_head(len(<bytes>value), 0, 256) + len(<bytes>value)
    return len(encode(value))


cpdef Py_ssize_t frame_size(
    int kind, to, sender, name, value, long long operation, long long depth
) except -1:
    if kind == 2:  # an answer: an array of its kind, a number of BASE's size, the value, the depth
        return 1 + 1 + 5 + of_value(value) + of_number(depth)
    return (
        (7 if kind == 0 else 2) + of_value(to) + of_value(sender) + of_value(name) + of_value(value)
        + of_number(operation) + of_number(depth)
    )


cdef enum:  # as in core/shapes.py
    TUPLE, RECORD, UNION, EACH, BOUND, WORD


cdef inline bint part_fits(shape, value) except -1:
    """Most parts are plain types, and need no recursion."""
    return Py_TYPE(value) == <void *>shape or (type(shape) is tuple and fits(shape, value))


@cython.boundscheck(False)
@cython.wraparound(False)
cpdef bint fits(shape, value) except -1:
    """Whether a value has a shape.  Nothing fits None."""
    if type(shape) is not tuple:
        return Py_TYPE(value) == <void *>shape
    cdef tuple whole = <tuple>shape, parts = whole[1]
    cdef int kind = whole[0]
    cdef Py_ssize_t i
    if kind == TUPLE or kind == EACH:
        if type(value) is not tuple or (kind == TUPLE and len(<tuple>value) != len(parts)):
            return False
        for i in range(len(<tuple>value)):
            if not part_fits(parts[i if kind == TUPLE else 0], (<tuple>value)[i]):
                return False
        return True
    if kind == RECORD:
        if type(value) is not whole[3]:
            return False
        for i in range(len(parts)):
            if not part_fits(parts[i], getattr(value, (<tuple>whole[2])[i])):
                return False
        return True
    if kind == UNION:
        for part in parts:
            if part_fits(part, value):
                return True
        return False
    if kind == BOUND:
        return part_fits(parts[0], value) and PyObject_RichCompareBool(value, whole[3], whole[2])
    return type(value) is str and value in whole[2]


cdef class SplitMix:
    def __init__(self, state):
        self._state = state

    cpdef unsigned long long bits64(self):
        """A uniform integer of 64 bits."""
        self._state += 0x9E3779B97F4A7C15ULL
        cdef unsigned long long z = self._state
        z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9ULL
        z = (z ^ (z >> 27)) * 0x94D049BB133111EBULL
        return z ^ (z >> 31)

    cpdef double random(self):
        """Uniform in [0, 1)."""
        return <double>(self.bits64() >> 11) / 9007199254740992.0


@cython.no_gc
@cython.freelist(64)
cdef class Call:
    """An awaitable that yields a suspension, and returns what it is resumed with."""

    def __await__(self):
        return self

    def __iter__(self):
        return self

    def __next__(self):
        message, self.message = self.message, None
        if message is None:
            raise StopIteration
        return message

    def send(self, value):
        """Used in place of ``resume_call`` by Python 3.12 and later, and under a debugger."""
        if self.message is None:
            raise StopIteration(value)
        return next(self)

    def throw(self, error, *_):
        raise error

    def close(self):
        pass


cdef Call awaiting(message):
    cdef Call it = Call.__new__(Call)
    it.message = message
    return it


cdef int resume_call(PyObject *self, PyObject *value, PyObject **result) noexcept:
    cdef Call it = <Call>self
    if it.message is None:
        result[0] = value
        Py_INCREF(<object>value)
        return 0
    result[0] = <PyObject *>it.message
    Py_INCREF(it.message)
    it.message = None  # which is free as soon as it is sent
    return 1


(<PyTypeObject *>Call).tp_as_async.am_send = <void *>resume_call


cdef int reserve(Bucket *bucket, Py_ssize_t more) except -1:
    cdef Py_ssize_t room = 2 * (bucket.length + more)
    cdef Entry *entries = <Entry *>PyMem_Realloc(bucket.entries, room * sizeof(Entry))
    if entries == NULL:
        raise MemoryError
    bucket.entries, bucket.room = entries, room
    return 0


cdef inline int append(Bucket *bucket, Entry entry) except -1:
    if bucket.length == bucket.room:
        reserve(bucket, 4)
    bucket.entries[bucket.length] = entry
    bucket.length += 1
    return 0


cdef inline int append_in_order(Bucket *bucket, Entry entry) except -1:
    """A step of an insertion sort."""
    cdef Py_ssize_t at = bucket.length
    append(bucket, entry)
    while at and bucket.entries[at - 1].time > entry.time:
        bucket.entries[at] = bucket.entries[at - 1]
        at -= 1
    bucket.entries[at] = entry
    return 0


@cython.cdivision(True)
cdef int append_sorted(Bucket *target, Bucket *bucket, long long least, long long most) except -1:
    """Append the events of ``bucket``, which also serves as scratch space; their times are from ``least`` to
    ``most``.  A radix sort is stable, and has no branches that random times would make unpredictable."""
    cdef int bits = 64 - clz((most - least) | 1), passes = (bits + 8) // 9
    cdef int width = (bits + passes - 1) // passes, mask = (1 << width) - 1
    cdef int places[512]
    cdef int step, shift, digit, at, place, length = bucket.length
    if target.room < target.length + length:
        reserve(target, length)
    cdef Entry *source = bucket.entries
    cdef Entry *ordered = target.entries + target.length
    for step in range(passes):
        shift = step * width
        memset(places, 0, sizeof(int) << width)
        for at in range(length):
            places[(source[at].time - least) >> shift & mask] += 1
        place = 0
        for digit in range(mask + 1):
            places[digit], place = place, place + places[digit]
        for at in range(length):
            digit = (source[at].time - least) >> shift & mask
            ordered[places[digit]] = source[at]
            places[digit] += 1
        source, ordered = ordered, source
    if source == bucket.entries:
        memcpy(ordered, source, length * sizeof(Entry))
    target.length += length
    return 0


cdef Foresee foresee = NULL


cdef void foresee_with(Foresee function) noexcept:
    """Name the function that knows what events refer to (``_sim.pxd``)."""
    global foresee
    foresee = function


cdef inline void look_ahead(Queue queue, Py_ssize_t at) noexcept:
    """With 100,000 nodes most of the time goes into waiting for memory, unless it is asked for in advance: an
    event, then its items, then what these refer to."""
    cdef Entry *entries = queue.soon.entries
    cdef size_t length = queue.soon.length
    cdef int stage
    cdef Py_ssize_t i = at + AHEAD * (STAGES + 1)
    if <size_t>i < length:
        fetch(<char *>entries[i].event - 16, 104)  # the collector's header, and a tuple of eight
    for stage in range(STAGES):
        i -= AHEAD
        if <size_t>i < length and foresee != NULL:
            foresee(entries[i].event, stage)


cdef inline int put(Queue queue, Entry entry) except -1:
    cdef long long time = max(entry.time, queue.base)
    cdef int level = (63 - clz((time ^ queue.base) | 1)) // 6
    cdef int digit = (time >> (6 * level)) & 63
    queue.filled[level] |= 1ULL << digit
    return append(&queue.later[64 * level + digit], entry)


cdef inline int earliest(Queue queue) noexcept:
    """The number of the bucket with the earliest events; -1 if all are empty."""
    cdef int level
    for level in range(LEVELS):
        if queue.filled[level]:
            return 64 * level + ctz(queue.filled[level])
    return -1


cdef class Queue:
    """``soon`` has the next events in order.  The others are in a radix heap (Ahuja, Mehlhorn, Orlin and
    Tarjan: "Faster algorithms for the shortest path problem", JACM 1990), which uses that time never runs
    back: the bucket of a time is given by the place and the value of its highest digit, in base 64, that
    differs from ``base``.  Events of one time are in one place, in the order in which they came, so two
    events need not be compared for that."""

    def __init__(self):
        use_huge_pages()
        self.urgent = []

    def __dealloc__(self):
        self.forget()
        PyMem_Free(self.soon.entries)
        for i in range(64 * LEVELS):
            PyMem_Free(self.later[i].entries)

    cpdef schedule(self, long long time, tuple event):
        if self.wrap is not None:
            event = self.wrap(event)
        cdef Bucket *soon = &self.soon
        cdef Entry entry = Entry(time, <PyObject *>event)
        Py_INCREF(event)
        PyObject_GC_UnTrack(<void *>event)
        if self.taken == soon.length or time > soon.entries[soon.length - 1].time:
            put(self, entry)
        elif time == soon.entries[soon.length - 1].time:
            if soon.length == soon.room and 2 * self.taken > soon.length:  # reuse the room of processed events
                soon.length -= self.taken
                memmove(soon.entries, soon.entries + self.taken, soon.length * sizeof(Entry))
                self.taken = 0
            append(soon, entry)
        else:
            self.insert(entry)

    cdef int insert(self, Entry entry) except -1:
        """Add an event that is before the last one of ``soon``: move a few earlier events into the room that
        processed ones have left, or else return the later ones to the heap."""
        cdef Bucket *soon = &self.soon
        cdef Py_ssize_t half, i, at = self.taken, left = soon.length - at
        while left > 1:  # a binary search without branches
            half = left >> 1
            at += half if soon.entries[at + half - 1].time <= entry.time else 0
            left -= half
        cdef Py_ssize_t earlier = at - self.taken
        if self.taken and earlier <= min(soon.length - at, MOST_MOVED):
            self.taken -= 1
            memmove(soon.entries + self.taken, soon.entries + self.taken + 1, earlier * sizeof(Entry))
            at -= 1
        else:
            for i in range(at, soon.length):
                put(self, soon.entries[i])
            soon.length = at + 1
        soon.entries[at] = entry
        return 0

    cdef bint advance(self) except -1:
        """Find the next events, if there are any."""
        cdef Bucket *bucket
        cdef long long least, most
        cdef Py_ssize_t at
        cdef int i
        self.taken = self.soon.length = 0
        while self.soon.length < (WINDOW if self.size >= MANY_NODES else 1):
            i = earliest(self)
            if i < 0:
                break
            bucket = &self.later[i]
            if self.soon.length and bucket.length > WINDOW:
                break  # it may have to be split, but ``base`` must not pass the current time
            least = most = bucket.entries[0].time
            for at in range(1, bucket.length):
                least = min(least, bucket.entries[at].time)
                most = max(most, bucket.entries[at].time)
            if not self.soon.length:
                self.base = max(self.base, least)
            if bucket.length <= INSERTION_SORTED:
                for at in range(bucket.length):
                    append_in_order(&self.soon, bucket.entries[at])
            elif least == most and not self.soon.length:
                self.soon, bucket[0] = bucket[0], self.soon
            elif bucket.length <= RADIX_SORTED or i < 64:  # the lowest level cannot be split
                append_sorted(&self.soon, bucket, least, most)
            else:
                for at in range(bucket.length):
                    put(self, bucket.entries[at])
            self.filled[i >> 6] &= ~(1ULL << (i & 63))
            bucket.length = 0
            if bucket.room > 2 * RADIX_SORTED:  # otherwise each bucket would come to have room for all events
                PyMem_Free(bucket.entries)
                bucket.entries, bucket.room = NULL, 0
        if self.size >= MANY_NODES:
            for at in range(-AHEAD * (STAGES + 1), 0):
                look_ahead(self, at)
        return self.soon.length > 0

    @property
    def next(self):
        cdef Bucket *bucket
        cdef long long time
        if self.urgent:
            return self.now
        if self.taken < self.soon.length:
            return self.soon.entries[self.taken].time
        if earliest(self) < 0:
            return self.now
        bucket = &self.later[earliest(self)]
        time = bucket.entries[0].time
        for at in range(1, bucket.length):
            time = min(time, bucket.entries[at].time)
        return time

    def after(self, long long time):
        cdef Bucket *bucket
        cdef Py_ssize_t at
        cdef int i
        found = [(self.now, event) for event in self.urgent if self.now > time]
        for i in range(-1, 64 * LEVELS):
            bucket = &self.soon if i < 0 else &self.later[i]
            for at in range(self.taken if i < 0 else 0, bucket.length):
                if bucket.entries[at].time > time:
                    found.append((bucket.entries[at].time, <object>bucket.entries[at].event))
        return found

    cpdef hasten(self, tuple event):
        self.urgent.append(event)

    cpdef clear(self):
        """Remove all events.  Otherwise cycles through them leak: the collector does not see them."""
        for _ in range(3):  # ``finally`` blocks may schedule more events, even without end
            self.forget()

    cdef forget(self):
        """Empty the queue first, and only then free its events."""
        events, self.urgent, self.size = self.urgent or [], [], 0
        while self.taken < self.soon.length or self.advance():
            events.append(<object>self.soon.entries[self.taken].event)
            Py_DECREF(self.soon.entries[self.taken].event)
            self.taken += 1
        self.base = self.now

    cpdef proceed(self, int most):
        cdef int done = 0
        cdef Entry entry
        PyErr_CheckSignals()
        try:
            while done < most:
                if self.urgent:
                    event = self.urgent.pop()
                elif self.taken < self.soon.length or self.advance():
                    # A copy: freeing the previous event may run a ``finally`` block, which may schedule.
                    entry = self.soon.entries[self.taken]
                    if self.size >= MANY_NODES:
                        look_ahead(self, self.taken)
                    self.taken += 1
                    self.now = entry.time
                    event = <object>entry.event
                    Py_DECREF(entry.event)
                else:
                    return False
                (<tuple>event)[0](event)
                done += 1
        finally:
            self.events += done
        return True


cdef class Trace:
    """A fingerprint of what happens, in the format of the Python kernel's."""

    cpdef unsigned int hashed(self, bytes more=b"") except? 0:
        packed = PyMemoryView_FromMemory(<char *>self.noted, self.length * sizeof(long long), PyBUF_READ)
        self.length = 0
        self.crc = crc32(more, crc32(packed, self.crc))
        return self.crc
