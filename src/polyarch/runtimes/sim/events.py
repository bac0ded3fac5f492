"""The handlers of simulated events.

An event is a tuple ``(handler, …)`` whose remaining elements belong to its handler: one allocation, one entry
in the agenda, one call.  ``sending.py`` creates the events for messages, and these handlers process their
arrival at a host, at a node, or at a waiting caller.  Except in a detailed simulation, a handler that does
not suspend never becomes a task.

The compiled kernel reads requests and answers by position, unchecked: keep ``foresee`` in
``compiled/_sim.pxd`` in step with their layout.
"""

from __future__ import annotations

from typing import Any

from polyarch.core.errors import Broken, Failure, Refused, Timeout, copy_of, of_a_copy
from polyarch.core.tasks import Suspension, Task


def on_timer(event: tuple[Any, ...]) -> None:
    """A timer expires."""
    env, timer = event[1], event[2]
    if timer.cancelled:
        return
    if env.up:
        if env.process.spec.answer_ns:
            env.process.occupy(env.process.spec.answer_ns)
        env.fire(timer)
    else:
        env.kernel.held(env, event)


class Until(Suspension):
    """Resume at a virtual time."""

    __slots__ = ("time",)

    def __init__(self, time: int) -> None:
        self.time = time

    def suspend(self, task: Task) -> None:
        kernel = task.env.kernel
        kernel.schedule(self.time, (on_wake, task.env, task))


def on_wake(event: tuple[Any, ...]) -> None:
    """A sleep ends."""
    env, task = event[1], event[2]
    if env.up:
        if env.process.spec.answer_ns:
            env.process.occupy(env.process.spec.answer_ns)
        task.resume(None)
    else:
        env.kernel.held(env, event)


def on_function(event: tuple[Any, ...]) -> None:
    """An event of the kernel or of a disk."""
    env = event[1]
    if env is None or env.up:
        event[2]()
    else:
        env.kernel.held(env, event)


def on_arrival(event: tuple[Any, ...]) -> None:
    """A request arrives at a host, where it waits for a core and occupies it."""
    caller, env, deadline = event[1], event[3], event[6]
    process = env.process
    waits = process.spec.cost_ns and env.inbox is None and (env.up or env.queues())
    if waits and caller.env.process is not process:
        turn = process.occupy(process.spec.cost_ns)
        if turn > deadline and env.kernel.punctual:
            env.kernel.expire(caller, event[2], deadline, event[4])
        env.kernel.schedule(turn, (on_request, caller, event[2], env, event[4], event[5], event[6], event[7]))
    else:
        on_request(event)


def on_request(event: tuple[Any, ...]) -> None:
    """A request arrives at a node: run its handler to its end, or to its first await."""
    _, caller, token, env, method, arguments, deadline, depth = event
    kernel = env.kernel
    if not env.up:
        kernel.undelivered(event, caller, token, env, deadline, method)
        return
    if env.inbox is not None:
        env.inbox.append(event)
        kernel.guard(caller, token, deadline, method)
        return
    trace = kernel.trace
    if trace is not None:
        trace += (kernel.now, env.number, method.code)
    env.current = task = None
    try:
        if method.owner is not type(env.node):
            method = kernel.same_message(env, method)
        if kernel.detailed:
            env.current = task = Task(env, None, caller.operation, depth)
        result = method.invoke(env.node, arguments)
        if method.is_async:
            if task is not None:
                task.coroutine = result
            try:
                waiting = result.send(None)
            except StopIteration as stop:
                result = stop.value
            else:  # the handler has suspended, so the answer may be late or missing
                if task is None:
                    task = Task(env, result)
                task.caller = caller
                task.caller_token = token
                task.guard = (kernel.guard(caller, token, deadline, method), deadline, method)
                env.serve(task)
                if type(waiting) is tuple:
                    reference, method, arguments = waiting
                    env.call(task, reference, method, arguments)
                else:
                    task.follow(waiting)
                return
    except Failure as error:
        env.give(caller, token, deadline, depth, False, copy_of(error), method)
        return
    except Exception as error:
        env.bug(error)
        broken = Broken(f"{type(error).__name__}: {error}")
        env.give(caller, token, deadline, depth, False, broken, method)
        return
    try:
        result = method.check_result(result)
    except Broken as broken:
        env.bug(TypeError(broken.detail))
        env.give(caller, token, deadline, depth, False, copy_of(broken), method)
        return
    env.give(caller, token, deadline, depth, True, result, method)


def on_answer_arrival(event: tuple[Any, ...]) -> None:
    """An answer arrives at a host where answers take processor time: it waits for a core and occupies it."""
    env = event[1].env
    env.kernel.schedule(env.process.occupy(env.process.spec.answer_ns), (on_deep_answer, *event[1:]))


def on_deep_answer(event: tuple[Any, ...]) -> None:
    """An answer with its depth (the length of the chain of messages that led to it) arrives at its caller."""
    caller = event[1]
    if caller.token == event[2] and event[4] > caller.depth:
        caller.depth = event[4]
    on_answer(event)


def on_answer(event: tuple[Any, ...]) -> None:
    """An answer arrives at its caller: resume the caller until its next await or its end."""
    caller, token = event[1], event[2]
    if caller.token != token or caller.done:
        return
    env = caller.env
    kernel = env.kernel
    if not env.up:
        kernel.held(env, event)
        return
    trace = kernel.trace
    if trace is not None:
        trace += (kernel.now, env.number, token)
    caller.token = token + 1
    env.current = caller
    answer = of_a_copy(event[3]) if caller.copied == token else event[3]
    try:
        waiting = caller.coroutine.send(answer)
    except StopIteration as stop:
        caller.finish(stop.value)
        env.current = None  # otherwise every node would keep its last task in memory
    except Exception as error:
        caller.fail(error)
    else:
        if type(waiting) is tuple:
            reference, method, arguments = waiting
            env.call(caller, reference, method, arguments)
        else:
            caller.follow(waiting)


def on_failure(event: tuple[Any, ...]) -> None:
    """A failure arrives at the caller."""
    caller, token, failure = event[1], event[2], event[3]
    if caller.token != token or caller.done:
        return
    env = caller.env
    if not env.up:
        env.kernel.held(env, event)
        return
    trace = env.kernel.trace
    if trace is not None:
        trace += (env.kernel.now, env.number, -token)
    caller.token = token + 1
    caller.throw(of_a_copy(failure) if caller.copied == token else failure)


def on_deadline(event: tuple[Any, ...]) -> None:
    """A call's deadline is reached without an answer."""
    caller, token, method = event[1], event[2], event[3]
    if caller.token == token and not caller.done:
        on_failure((on_failure, caller, token, Timeout(f"{method.name} was not answered in time")))


def is_request(event: tuple[Any, ...]) -> bool:
    """Whether a caller waits for the answer to this event."""
    return event[0] is on_arrival or event[0] is on_request


def on_oneway_arrival(event: tuple[Any, ...]) -> None:
    """A one-way message arrives at a host, where it waits for a core and occupies it."""
    env = event[1]
    process = env.process
    if process.spec.cost_ns and env.inbox is None and (env.up or env.queues()):
        env.kernel.schedule(process.occupy(process.spec.cost_ns), (on_oneway, *event[1:]))
    else:
        on_oneway(event)


def on_oneway(event: tuple[Any, ...]) -> None:
    """A one-way message arrives at a node."""
    _, env, method, arguments, operation, depth = event
    kernel = env.kernel
    if not env.up:
        if kernel.reconnects(env):
            on_oneway((on_oneway, kernel.directory[env.address], *event[2:]))
        else:
            kernel.held(env, event)
        return
    if env.inbox is not None:
        env.inbox.append(event)
        return
    trace = kernel.trace
    if trace is not None:
        trace += (kernel.now, env.number, method.code)
    try:
        if method.owner is not type(env.node):
            method = kernel.same_message(env, method)
        arguments = method.check(arguments)
    except Refused as error:
        kernel.reject(env, error)
        return
    if operation:
        env.run_accounted(method.function, (env.node, *arguments), operation, depth)
    else:
        env.run_callback(method.function, (env.node, *arguments))
