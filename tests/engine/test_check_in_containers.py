"""``check`` on a container engine."""

import re

import pytest

import polyarch as pa

pytestmark = [pytest.mark.docker, pytest.mark.usefixtures("nothing_is_left")]

COMPOSE = """
services:
  volatile: {image: "redis:7", command: redis-server --appendonly no}
  durable:  # only the container has its password
    image: redis:7
    command: >-
      sh -c 'echo requirepass $$(hostname) > own.conf &&
      exec redis-server own.conf --protected-mode no --appendonly yes --appendfsync always'
"""


@pytest.mark.parametrize(("member", "holds"), [("volatile", False), ("durable", True)])
def test_a_crash_of_redis_loses_writes_unless_it_has_an_append_only_file(tmp_path, member, holds):
    (file := tmp_path / "compose.yaml").write_text(COMPOSE)
    found = pa.check(file, on="docker", members=member, seeds=1, folder=tmp_path / "failing")
    crashes = 1 if holds else 2  # a failing round is repeated
    assert (found.on, found.exit_code, found.noticed) == ("docker", int(not holds), crashes), found.text()
    assert (found.verdicts[0].name, found.verdicts[0].holds) == ("no-lost-writes", holds)


@pytest.mark.parametrize("syncs", ["no", "always"])
def test_a_power_cut_drops_what_redis_has_not_synced(tmp_path, syncs):
    server = f"{{image: 'redis:7', command: redis-server --appendonly yes --appendfsync {syncs}}}"
    (file := tmp_path / "compose.yaml").write_text(f"services: {{db: {server}}}")
    found = pa.check(file, on="docker", random="power", seeds=1, folder=tmp_path / "failing")
    if found.violation is None and re.search("just synced|neither on ext4", found.power_untested):
        assert found.exit_code == 3
        pytest.skip(found.power_untested)
    assert (found.exit_code, found.verdicts[0].holds) == (int(syncs == "no"), syncs != "no"), found.text()
