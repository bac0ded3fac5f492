"""The simulator.

It has virtual time in integer nanoseconds, a heap of event tuples, and one seed.  The trace hash is a CRC
over the time, node and message of every delivery.  Each module imports only those before it: ``agenda``
(time, events, trace), ``host`` (cores, clocks), ``links`` (messages between hosts), ``nodes``
(environments, waiting calls), ``sending``, ``kernel`` (start, crash, pause), ``session``.  Equal hosts
share one ``Spec``, which ``Host.change`` replaces.  A host gets its ``Usage`` when a core or a link is
first occupied.  Processes that are placed on one machine share its cores.

``PlainEnv`` models only latency and crashes, for 100,000 nodes.  ``LinkEnv`` adds loss, duplication,
reordering and observers; a detailed simulation also has sizes, bandwidth, cores with service times, and
costs of operations.  ``LinkEnv.call`` sends a message, ``Links.travel`` delays or loses it, and ``events``
handles its arrival.  A call needs no timer.  Either its reply is on its way, or it is lost (one event,
``on_deadline``), or its handler has suspended (an entry in a coarse wheel of deadlines, removed by the
reply).

A message is what it was when it was sent.  Requests and one-way messages from one process to another keep
their order unless a fault reorders them, and so do answers.  Nothing that a crashed node's ``finally`` blocks
do has any effect.

In a trial, a restart takes the time that was measured live for that kind of part (``restarts``, from
``benchmarks/restarts.py``), and so does starting a process of a pool.  Each kind of work takes its
measured processor time (``costs``).  With the profile of one system, processes instead have
their own measured costs (``calibrated``).  Each is one thread that needs a fixed time for an event, and more
if it must wake up first.  It sends its messages after handling the events that it found waiting.

``make install`` compiles these modules and parts of ``core`` with the types in ``compiled/*.pxd``.  The
hottest code is written in C (``compiled/_fast.pyx``): the event queue, the trace, waiting for a reply,
type checks, frame sizes and random words.  Both kernels give the same traces (decisions 12 and 15)."""

# The compiled kernel is a single module that replaces several.  It comes first, because it imports
# modules that themselves need a part of it (``network``).
from polyarch.runtimes.sim import agenda  # noqa: F401
