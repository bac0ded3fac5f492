"""Requests go to the published port, and a restart policy applies to the ends that it names."""

from polyarch.own_systems.description.model import Service


def web(**fields):
    return Service(name="web", command=(), folder="/", **fields)


def test_a_port_for_metrics_does_not_stand_in_for_the_published_one():
    service = web(published=(5000,), ports=(5000,), places={"ports": "compose.yaml:4"})
    assert service.awaits_its_port((9100,), 8.0)
    assert not service.awaits_its_port((5000, 9100), 0.0)
    assert (service.port_for_users((9100,)), service.port_for_users((9100, 5000))) == (None, 5000)
    assert web().port_for_users((9100,)) == 9100


def test_a_guessed_port_gives_way_to_the_one_that_is_open():
    service = web(published=(5000,))
    assert not service.awaits_its_port((7000,), 0.0)
    assert service.port_for_users((7000,)) == 7000


def test_on_failure_does_not_restart_after_success():
    assert [web(restarts=True, on_failure=0).returns_after(status) for status in (0, 1)] == [False, True]
    assert web(restarts=True).returns_after(0)
