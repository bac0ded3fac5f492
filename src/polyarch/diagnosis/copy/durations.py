"""All durations of a copy, in seconds.

The *system's* seconds include those that the clock skips.  All others are real."""

# -- looking ------------------------------------------------------------------------------------------------
LOOK = 0.015
"""Between two looks at the wires."""
GLANCE = 0.002
"""Between two looks at the threads."""
POLL = 0.2
"""Between two tries of anything that may not be ready yet."""
WORTH_A_STEP, WORTH_A_LEAP = 0.2, 0.4
"""The shortest wait that the clock skips, and the shortest in which it may pass over an event loop's tick."""

# -- settling, in the system's seconds ----------------------------------------------------------------------
PROMPT = 0.01
"""The silence that ends a request which has never worked after its answer."""
BRIEF = 0.03
"""The silence in which a program may clean up after a fault, or a worker may begin its job."""
QUIET = 0.1
"""The silence that ends late work, beyond its longest usual pause."""
HORIZON = 6.0
"""The silence that ends anything unknown.  Many timers fire every five seconds."""
LONG_HORIZON = 16.0
"""The same for a queue that must drain, and for missing work after a refusal or a kill."""
REDELIVERY = 35.0
"""The same for missing work that a broker may still hold, if its queues cannot be read."""
REAL_HORIZON = 2.2
"""In place of the horizon where the clock cannot move, unless a finding is being confirmed."""
RETRY = 1.2
"""The silence in which a worker may try a call again.  Whatever was awaited in vain gets no more."""
RESTLESS = 5.0
"""For which any other gate may stay open."""
JOINING = 330.0
"""For which a consumer may join its group."""
SLOW_JOB, ALL_SLOW_JOBS = 20.0, 200.0
"""What a silent worker gets for its job, and what all get together."""
DRAINING = 60.0
"""In which the idle system must work off its queues."""

# -- faults, in the system's seconds ------------------------------------------------------------------------
NEXT_FAULT = 16.0
"""Within which a fault must strike."""
HOLD, HOLD_A_WRITE = 10.5, 31.0
"""For which a message is kept back at most.  The second is for a write between the user's programs."""
OVERLAP = 5.25
"""For which a request is held at most while another runs."""
BLOCKED, SURELY_BLOCKED = 0.4, 2.0
"""The silence after which that other request is taken to wait for the first: at first, and to confirm it."""
REFUSING = 8.0
"""For which a call is refused.  That outlasts three retries with a backoff from one second."""
BACKOFF = 2.2
"""The silence after a first refusal in which a worker is expected to try again."""
RECOVERY = 8.0
"""In which a request must work again after a fault.  A pool may first hand out dead connections."""
LASTING_LOCK = 60.0
"""The lifetime from which on a leftover key blocks users for too long."""
ONE_MOMENT = 10.0
"""Stops of the clock that lie closer together belong to one moment, as the starts of instances do."""

# -- recording ----------------------------------------------------------------------------------------------
BEHIND_A_READ, BEHIND_A_WRITE = 1.0, 10.0
"""For which a request waits for the answer to the one before it, which may be a long poll."""
BETWEEN_STEPS = 0.5
"""For which it then waits for silence at most."""
FOR_POLLERS = 120.0
"""What the clock may skip in a whole journey.  The user's tests keep the real time, and may sign with it."""
CATCHING_UP = 3.0
"""After a write, in which a missing page is asked for again."""
BEHIND_THE_FIRST = 2.0
"""For which a further copy asks for a failing page again, beyond the people's own wait."""
FOR_A_MAIL = 5.0
"""For which a step waits for a mail."""
FOR_AN_INSTALLER = 60.0
"""For which the explorer waits for the answer to a write."""
SLOW_START, BATCH, MIGRATING = 3.0, 2.5, 180.0
"""A start that may have included migrations, the pause between two of their batches, and all batches."""
SEALED_RETRY = 12.0
"""For which a start that has met the seal is watched for another try.  Common pauses are 1, 5 and 10 s."""

# -- programs and stores ------------------------------------------------------------------------------------
FOR_A_LOGIN = 1.0
"""In which a running store must let a reader in."""
LOGGED = 0.2
"""In which a program logs an error after its answer."""
LONGEST_TASK = 600.0
"""For a migration.  The data is tiny, so a slower one is waiting for a lock."""
SLOWER_START, SLOWER_CALL = 3.0, 0.8
"""The delay of all calls of two instances that start together, and of each at most.  Without a delay, one
would often have finished before the other looks."""
INVARIANT_STALLS, LONGEST_INVARIANT = 3.0, 30.0
"""In which work under way may restore an invariant: without any progress, and at most."""

# -- streams ------------------------------------------------------------------------------------------------
FROM_THE_SAME, FROM_ANOTHER = 0.5, 3.0
"""For which a message is awaited from the same instance, and from another."""

# -- a failure under load -----------------------------------------------------------------------------------
BETWEEN_REQUESTS = 0.05
"""The pause of a client."""
STEADY = 0.7
"""Without an error, after which a load counts as served."""
STUCK = 1.0
"""The delay from which on a request counts as time without service."""
WRONG_PAGE = 1.5
"""For which a step is tried again if it is answered wrongly, but without an error."""

# -- the end of a run ---------------------------------------------------------------------------------------
GRACE = 3.0
"""Beyond the time limit, for confirming a finding that would otherwise be lost."""
FOR_LINES = 30.0
"""After which no further call is held for its line, since the user is waiting for an answer that is known."""
WAKING = 0.4
"""In which a process handles the signal that asks for its stacks.  gevent looks every 0.3 s."""
STOPPING = 0.3
"""In which the programs may end by themselves."""
