"""A Ray cluster on the test hosts of ``cluster/host.sh``.  The tests themselves run on the first."""

import json
import os
import socket
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

ROOT = Path(__file__).parents[1]
HEAD = "10.77.0.1:6379"
SETTINGS = {
    "RAY_USAGE_STATS_ENABLED": "0",
    # Despite its name, this keeps Ray from looking up the route to a public name server on Linux too.
    "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "0",
    "RAY_raylet_start_wait_time_s": "120",
}
# With that setting ``ray start`` refuses to join a cluster, so it is hidden from that one check.
JOIN = """
from types import SimpleNamespace
from ray.scripts import scripts
scripts.ray_constants = SimpleNamespace(**vars(scripts.ray_constants) | {"ENABLE_RAY_CLUSTER": True})
scripts.main()
"""
RAY = Path(sys.executable).with_name("ray")


def start_options(number):
    """Ray searches for accelerators unless their number is stated, and asks Google's cloud about TPUs."""
    from ray._private.accelerators import get_all_accelerator_resource_names

    absent = {name: 0 for name in get_all_accelerator_resource_names() if name != "GPU"}
    return [
        "start", f"--node-ip-address=10.77.0.{number}", "--num-cpus=1", "--num-gpus=0",
        "--disable-usage-stats", f"--resources={json.dumps(absent)}", f"--object-store-memory={80 << 20}",
    ]  # fmt: skip


class RayNodes:
    """The head and a second host; tests may add a third.  All end with the first host."""

    client_port = 10001

    def __init__(self):
        routes = [line.split()[1] for line in Path("/proc/net/route").read_text().splitlines()[1:]]
        if socket.gethostname() != "host1" or routes != ["00004D0A"]:
            pytest.fail("Ray runs only on test hosts without a route out: use make cluster-test")
        os.environ |= SETTINGS
        subprocess.run([RAY, "get-auth-token", "--generate"], check=True, stdout=subprocess.DEVNULL)
        self.token = (Path.home() / ".ray/auth_token").read_text()
        subprocess.run([RAY, *start_options(1), "--head", "--include-dashboard=false"], check=True)
        os.environ["RAY_ADDRESS"] = HEAD
        self.hosts = {}
        self.add()

    def add(self, number=2):
        """Start a host, and wait until it has joined."""
        stay = ["sh", "-c", '"$@" >&2 && echo joined && exec sleep infinity', "-"]
        join = [sys.executable, "-c", JOIN, *start_options(number), f"--address={HEAD}"]
        host = self.hosts[number] = psutil.Popen(
            ["tests/cluster/host.sh", str(number), *stay, *join],
            cwd=ROOT, env=os.environ | {"RAY_AUTH_TOKEN": self.token}, stdout=subprocess.PIPE,
        )  # fmt: skip
        with host.stdout:
            assert host.stdout.readline() == b"joined\n"

    def kill(self, number=2):
        """End a host at once, with all its processes."""
        host = self.hosts.pop(number)
        host.children()[0].kill()
        host.wait()

    def unplug(self, number):
        """Make a host fall silent.  Its processes go on."""
        subprocess.run(["ip", "link", "set", f"to{number}", "nomaster"], check=True)

    def attempts_to_leave(self):
        """For each host, how often a program has addressed anything outside the test network."""
        counts = []
        for pid in os.getpid(), *(host.pid for host in self.hosts.values()):
            names, values = map(str.split, Path(f"/proc/{pid}/net/snmp").read_text().splitlines()[:2])
            counts.append(int(values[names.index("OutNoRoutes")]))
        return counts
