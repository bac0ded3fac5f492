cimport cython
from polyarch._core cimport (
    Env, Method, Random, Reference, Suspension, Task, Timer, check, check_result, invoke, timeout_ns,
)
from polyarch._fast cimport Queue, Trace, frame_size, round, step


cpdef long long ns(double seconds) except? -1


cdef class Agenda(Queue):
    cdef public Trace trace
    cdef public object progress
    cdef Trace _trace

    cpdef at(self, long long time, env, function)


cdef class Until(Suspension):
    cdef public long long time


cdef class Host:
    cdef public Host latest_target  # first what each message needs: it shares a cache line with the header
    cdef public long long latest_arrival
    cdef public Agenda agenda
    cdef public str name, role
    cdef dict __dict__
    cdef public long long answer_ns, thread, turn, cost_ns, busy_ns
    cdef public list free
    cdef dict _arrivals
    cdef public object uplink, downlink
    cdef public bint alone, beside
    cdef public Host site
    cdef public double offset, drift

    cpdef long long occupy(self, long long duration, bint idle=*)
    cdef long long reach(self, Host target) except -1


cdef class Links(Agenda):
    cdef public Random random
    cdef public object network, observer, transfers
    cdef public long long constant
    cdef public object rules
    cdef public long long messages, bytes
    cdef public dict by_method
    cdef public list caused
    cdef public bint disturbable
    cdef Random _chance
    cdef object _sample
    cdef bint _fifo, _calm
    cdef double _least, _width
    cdef dict _disturbed

    cpdef long long delay(self, Host source, Host target)
    cpdef tuple carry(self, Host source, Host target, long long size, long long operation, method, bint bulk)
    cpdef tuple travel(self, Host source, Host target, long long sent)
    cpdef bint mutes(self, Host source, Host target)
    cdef tuple _disturbance(self, Host source, Host target)


cdef class SimProcess(Host):
    cdef public bint paused, up
    cdef object _envs


cdef class SimEnv(Env):
    cdef public object node
    cdef public SimProcess process
    cdef public object _disk, declared
    cdef public Random _random
    cdef public list inbox
    cdef public Nodes kernel
    cdef public dict methods

    cdef _settle(self, Task task, bint ok, value)
    cpdef give(
        self, Task caller, long long token, long long deadline, long long depth, bint ok, value, Method method
    )


cdef class Nodes(Links):
    cdef public bint detailed
    cdef public dict directory, processes, serving, rejected
    cdef public set silent
    cdef public list bugs
    cdef public object pools
    cdef dict _wheel

    cpdef transfer(
        self, SimProcess source, SimProcess target, long long size, tuple arrival, tuple told, long long until
    )
    cpdef expire(self, Task caller, long long token, long long deadline, Method method)
    cpdef Method same_message(self, SimEnv env, Method method)
    cpdef guard(self, Task caller, long long token, long long deadline, Method method)


cdef class Kernel(Nodes):
    cdef public long long disk_sync_ns, handler_cost_ns, lives
    cdef public dict watching
    cdef object _resolve, _env


cdef class PlainEnv(SimEnv):
    pass


cdef class LinkEnv(SimEnv):
    pass


cdef long long _size(
    Method method, value, int kind, to, sender, long long operation, long long depth
) except -1
