"""A large request travels another way than a small one, but its copy means the same."""

import pytest

from polyarch.core import Node, Refused, Timeout, rpc, settle
from polyarch.runtimes.sim.kernel import Kernel
from polyarch.runtimes.sim.network import Constant, Network


class Refuser(Node):
    @rpc
    def take(self, data: bytes) -> None:
        raise Refused("no")


@pytest.mark.parametrize("size", [10, 100_000])
@pytest.mark.parametrize(("duplicate", "outcome"), [(0.0, Refused), (1.0, Timeout)])
def test_the_refusal_of_a_duplicated_request_leaves_its_outcome_open(size, duplicate, outcome):
    kernel = Kernel(network=Network(Constant(0.001), duplicate=duplicate, bandwidth=1e6), detailed=True)
    for address in "ab":
        kernel.add_process(address, [(address, Refuser())])
    kernel.boot()
    node = kernel.directory["a"].node
    task = node.spawn(settle(node.at("b").take(bytes(size))))
    kernel.run(until=task)
    assert type(task.result[0]) is outcome
    assert "refused" in str(task.result[0])
