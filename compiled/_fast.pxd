"""What the compiled kernel has in C where the Python kernel has Python: see ``_fast.pyx``."""

cimport cython
from cpython.object cimport PyObject

cdef extern from "math.h":
    long long llrint(double)

cdef extern from "Python.h":
    int PyIter_Send(object coroutine, object value, PyObject **result) except -1
    object PyObject_Vectorcall(object function, PyObject **arguments, size_t count, PyObject *names)
    void Py_DECREF(PyObject *)
    void *Py_TYPE(object)


cdef inline object step(object coroutine, object value, bint *ended):
    """Run a coroutine on: what it yields, or, when it has ended, its result, without a StopIteration."""
    cdef PyObject *result = NULL
    ended[0] = PyIter_Send(coroutine, value, &result) == 0
    waiting = <object>result
    Py_DECREF(result)
    return waiting


cdef inline long long round(double value) except? -1:
    """As in Python: the even one of two that are equally near."""
    if not -9e18 < value < 9e18:
        raise OverflowError(f"{value} is too much")
    return llrint(value)


cpdef bint fits(shape, value) except -1


cpdef Py_ssize_t frame_size(
    int kind, to, sender, name, value, long long operation, long long depth
) except -1


cdef class Call:
    cdef tuple message


cdef struct Entry:
    long long time
    PyObject *event


cdef struct Bucket:
    Entry *entries
    Py_ssize_t length, room


cdef class Queue:
    cdef public long long now, events
    cdef Bucket soon
    cdef Py_ssize_t taken
    cdef Bucket later[64]
    cdef unsigned long long filled
    cdef long long base
    cdef list urgent
    cdef public object wrap

    cpdef schedule(self, long long time, tuple event)
    cpdef hasten(self, tuple event)
    cpdef clear(self)
    cdef forget(self)
    cpdef proceed(self, int most)
    cdef int put(self, Entry entry) except -1
    cdef bint advance(self) except -1


cdef class Trace:
    cdef unsigned int crc
    cdef int length
    cdef long long noted[3072]

    cdef inline add(self, long long time, long long node, long long what):
        if self.length == 3072:
            self.hashed()
        self.noted[self.length] = time
        self.noted[self.length + 1] = node
        self.noted[self.length + 2] = what
        self.length += 3

    cpdef unsigned int hashed(self, bytes more=*) except? 0
