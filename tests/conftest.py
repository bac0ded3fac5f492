"""What all tests share."""

from __future__ import annotations

import gc
import os
import socket
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, settings

from polyarch.supervise.ports import free_port

# The same examples everywhere, so that a failure is everybody's; POLYARCH_EXPLORE=1 looks for new ones.
# Other programs may take the cores: no example fails for being slow.
_BUSY: dict[str, Any] = {"deadline": None, "suppress_health_check": [HealthCheck.too_slow]}
settings.register_profile("same", derandomize=True, **_BUSY)
settings.register_profile("explore", max_examples=1000, **_BUSY)
settings.load_profile("explore" if os.environ.get("POLYARCH_EXPLORE") else "same")


# Only make docker-test uses an engine, and only its own.
os.environ["POLYARCH_PROGRESS"] = "0"  # otherwise standard error would depend on the machine's speed
if not os.environ.get("POLYARCH_TEST_ENGINE"):
    os.environ["DOCKER_HOST"] = "unix:///nonexistent/docker.sock"

# As in the command.  With Python's own threshold, the collector took a sixth of the tests' processor time.
gc.set_threshold(50_000)


class RayNodes:
    """Two Ray nodes on this machine, which stand for two machines."""

    def __init__(self, home: Path) -> None:
        if [name for _, name in socket.if_nameindex()] != ["lo"]:
            pytest.fail("Ray runs only on a host without a route out: use make cluster-test")
        # Without this file the head asks the clouds' metadata services, even with usage statistics off.
        (home / "ray_bootstrap_config.yaml").write_text("{}")
        os.environ["HOME"] = str(home)
        os.environ |= {"RAY_USAGE_STATS_ENABLED": "0", "RAY_raylet_start_wait_time_s": "120"}
        # Ray runs any program for any caller.  Despite its name, this keeps it on loopback on Linux too,
        # and it does not look up the route to a public name server to learn its address.
        os.environ["RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER"] = "0"
        from ray._private.accelerators import get_all_accelerator_resource_names
        from ray.cluster_utils import Cluster  # only make cluster-test installs it

        self.client_port = free_port()
        # Ray searches for the accelerators whose number is not stated, and asks Google's cloud about TPUs.
        absent = {name: 0 for name in get_all_accelerator_resource_names() if name != "GPU"}
        self._small = {"num_cpus": 1, "num_gpus": 0, "resources": absent, "object_store_memory": 80 << 20}
        self.cluster = Cluster(
            initialize_head=True,
            head_node_args={
                **self._small,
                "include_dashboard": False,
                "ray_client_server_port": self.client_port,
            },
        )
        self.add()

    def add(self) -> None:
        """Start the second one."""
        self.second = self.cluster.add_node(**self._small)

    def kill(self) -> None:
        """End the second one at once, with all that Ray has started there."""
        self.cluster.remove_node(self.second, allow_graceful=False)


@pytest.fixture(scope="session")
def ray_nodes(tmp_path_factory) -> Iterator[RayNodes]:
    """They end with the tests, each by its own number."""
    nodes = RayNodes(tmp_path_factory.mktemp("home"))
    os.environ["RAY_ADDRESS"] = nodes.cluster.address
    yield nodes
    nodes.cluster.shutdown()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--refresh-stories", action="store_true", help="write the golden dialogues anew")


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, Any, Any]:
    """Collecting creates many objects that stay."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, Any, Any]:
    """No garbage is collected while a failure is written up.  pytest parses the source then, and a destructor
    that fails meanwhile (coroutines of nodes that are no more) has its traceback made, which parses too: in
    Python 3.11 the first parser then ends with a SystemError, and pytest with an INTERNALERROR and no word of
    the failure."""
    gc.disable()
    try:
        return (yield)
    finally:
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
