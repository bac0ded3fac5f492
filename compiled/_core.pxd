from cpython.object cimport PyObject
from libc.math cimport cos, log, sqrt
from polyarch._fast cimport PyObject_Vectorcall, SplitMix, awaiting, fits, round, step
cimport cython

cdef unsigned long long _MASK, _GAMMA

cdef unsigned long long _mix(unsigned long long z)


cdef class Random(SplitMix):
    cpdef bint chance(self, double probability)
    @cython.locals(mask="unsigned long long", z="unsigned long long")
    cpdef below(self, n)
    cpdef double normal(self, double mean=*, double deviation=*)


cpdef long long timeout_ns(seconds) except? -1


cdef class Method:
    cdef public object as_sent, check, check_result, doc, function, invoke, name, parameters
    cdef public bint is_async, is_oneway, bulk, foreign
    cdef public object owner
    cdef public long long code, timeout_ns
    cdef public object shape, result_shape


cdef inline object invoke(Method method, object node, tuple arguments):
    """Check the arguments and call the method: in C if they have its shape."""
    cdef PyObject *given[16]
    cdef Py_ssize_t i, count = len(arguments)
    if count > 15 or not fits(method.shape, arguments):
        return method.invoke(node, arguments)
    given[0] = <PyObject *>node
    for i in range(count):
        given[i + 1] = <PyObject *>arguments[i]
    return PyObject_Vectorcall(method.function, given, count + 1, NULL)


cdef inline object check(Method method, object arguments):
    """The arguments, checked."""
    return arguments if fits(method.shape, arguments) else method.check(arguments)


cdef inline object as_sent(Method method, tuple arguments):
    """The arguments in a form that cannot change."""
    return arguments if fits(method.shape, arguments) else method.as_sent(arguments)


cdef inline object check_result(Method method, object value):
    """The result, checked."""
    return value if fits(method.result_shape, value) else method.check_result(value)


cdef class Reference:
    cdef public object _env, _to, _target
    cdef public long long _timeout_ns


cdef class Suspension:
    pass


cdef class _Self(Suspension):
    pass


cdef class _Joined(Suspension):
    cdef Task task


cdef class Future(Suspension):
    cdef public object _env, value, error
    cdef public bint done
    cdef tuple _setter
    cdef public list _waiting

    cdef _wake(self)


cdef class _Quorum:
    cdef Task parent
    cdef Py_ssize_t needed, possible
    cdef list results
    cdef Future decided


cdef class Disk:
    pass


cdef class Journal(Disk):
    cdef public dict _state
    cdef public list _journal, _waiting
    cdef public bint _flushing

    cpdef _change(self, name, change)


cdef class _Sync(Suspension):
    cdef Journal disk


cdef class Task:
    cdef public Env env
    cdef public object caller, coroutine
    cdef public long long token
    cdef public object caller_token, guard
    cdef public long long operation, depth, copied
    cdef public bint done
    cdef public object result, error, watchers

    cpdef resume(self, value=*)
    cpdef throw(self, BaseException error)
    cpdef follow(self, waiting)
    cpdef finish(self, value)
    cpdef fail(self, error)
    cpdef _tell(self)


cdef class Timer:
    cdef public object function, arguments, handle
    cdef public bint cancelled
    cdef public double interval, jitter


cdef class Env:
    cdef public object address, current
    cdef public bint up
    cdef public int number  # of simulated nodes; here it takes no more place than ``up`` alone

    cpdef call(self, Task task, Reference reference, Method method, tuple arguments)
    cpdef answer(self, Task task, value)
    cpdef answer_failure(self, Task task, error)
    cpdef start_timer(self, double seconds, Timer timer)
    cpdef release(self, error)
    cpdef soon(self, function)
    cpdef fire(self, Timer timer)
    cpdef run_callback(self, function, arguments)
