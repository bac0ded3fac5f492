"""What all tests share."""

from __future__ import annotations

import gc
import os
import signal
import sys
import threading
import warnings
from collections.abc import Generator
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings, strategies

from polyarch.core import redaction
from polyarch.core.known_secrets import KnownSecrets
from polyarch.runtimes.supervise.permissions import permits_private_network, remedy
from ray_hosts import RayNodes

# The same examples everywhere, so that a failure is everybody's; POLYARCH_EXPLORE=1 looks for new ones.
# Other programs may take the cores: no example fails for being slow.
_BUSY: dict[str, Any] = {"deadline": None, "suppress_health_check": [HealthCheck.too_slow]}
settings.register_profile("same", derandomize=True, **_BUSY)
settings.register_profile("explore", max_examples=1000, **_BUSY)
settings.load_profile("explore" if os.environ.get("POLYARCH_EXPLORE") else "same")


# Only make docker-test uses an engine, and only its own.
os.environ["POLYARCH_PROGRESS"] = "0"  # otherwise standard error would depend on the machine's speed
os.environ.setdefault("POLYARCH_LONGEST_TIMEOUT", "6s")  # a missing timeout is otherwise awaited for 30 s
if not os.environ.get("POLYARCH_TEST_ENGINE"):
    os.environ["DOCKER_HOST"] = "unix:///nonexistent/docker.sock"

# A shell's background jobs and nohup ignore these signals, and the tests' children would inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGQUIT, signal.SIG_DFL)
if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:
    signal.signal(signal.SIGHUP, lambda *_: None)  # unlike ignoring, this ends at exec


def _warn_of_our_threads():
    """In place of Python's warning, which also counts the threads of pytest's watchdog and of xdist."""
    if sys._getframe(1).f_globals["__name__"] != "subprocess" and threading.active_count() > 1:
        warnings.warn(f"a fork beside these threads: {[t.name for t in threading.enumerate()]}", stacklevel=2)


os.register_at_fork(before=_warn_of_our_threads)

_LIVE = ("local", "systems", "docker", "cluster", "browser", "kafka")
_KEPT = tuple(
    f"tests/{name}" for name in ("own_systems", "diagnosis", "releases", "platforms", "cli/test_readme")
)

# As in the command.  With Python's own threshold, the collector took a sixth of the tests' processor time.
gc.set_threshold(50_000)


@pytest.fixture(scope="session")
def ray_nodes():
    return RayNodes()


@pytest.fixture(scope="session")
def namespaces():
    """For tests of what only namespaces can do.  Ubuntu 24.04 denies them to ordinary users."""
    if not permits_private_network():
        pytest.skip(f"user namespaces are restricted; {remedy()}")


@pytest.fixture(scope="module", autouse=True)
def frozen_heap():
    """Keep what earlier files have left out of garbage collections.  A simulation would thaw it at its end.
    Tests of garbage override this fixture."""
    gc.collect()
    gc.freeze()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(gc, "freeze", lambda: None)
        patch.setattr(gc, "unfreeze", lambda: None)
        yield


@pytest.fixture(autouse=True)
def _interruptible():
    """The command ignores Ctrl-C when it ends.  Later tests and their children must not inherit that."""
    handler = signal.getsignal(signal.SIGINT)
    yield
    signal.signal(signal.SIGINT, handler)


@pytest.fixture(autouse=True)
def _no_known_secrets(monkeypatch):
    """A password that one test has typed must not be masked in the output of the next."""
    monkeypatch.setattr(redaction, "_known", KnownSecrets())


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--refresh-stories", action="store_true", help="write the golden dialogues anew")
    parser.addoption("--quick", action="store_true", help="leave out the tests that are marked as slow")
    parser.addoption("--rest", action="store_true", help="only what --quick elsewhere may not have covered")
    parser.addoption("--brief", action="store_true", help="of the slow tests, only those that CI runs")
    parser.addoption("--second-try", action="store_true", help="fail each test that is not marked as live")


def pytest_runtest_setup(item):
    if item.config.getoption("--second-try") and not any(map(item.get_closest_marker, _LIVE)):
        pytest.fail("a deterministic test gets no second try: see its first failure", pytrace=False)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    first = {}
    for item in items:
        if item.get_closest_marker("repeated") and first.setdefault(item.function, item) is not item:
            item.add_marker("slow")
    if config.getoption("--quick"):
        _keep(config, items, lambda item: not item.get_closest_marker("slow"))
    if config.getoption("--rest"):
        _keep(config, items, lambda item: any(map(item.get_closest_marker, ("slow", "skipif", "varies"))))
    if config.getoption("--brief"):
        _keep(
            config, items, lambda item: not item.get_closest_marker("slow") or item.nodeid.startswith(_KEPT)
        )


def _keep(config, items, is_wanted):
    config.hook.pytest_deselected(items=[item for item in items if not is_wanted(item)])
    items[:] = filter(is_wanted, items)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, Any, Any]:
    """Collecting creates many objects that stay."""
    # Hypothesis's first test warns if it cannot find what refers to its generator, as after a freeze.
    given(strategies.none())(lambda _: None)()
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.fixture
def served():
    """Load a trial with a closed loop until it has made so many more operations, however long that takes."""
    from polyarch.experiment.load.generator import Load

    def serve(trial, count):
        first = len(trial.history())
        while len(made := trial.history(first)) < count:
            trial.load(Load(duration=0.2, clients=1))
        return made

    return serve
