"""The bugs that need time, on either runtime."""

import shutil
from pathlib import Path

import polyarch as pa

ORDER, PAYMENT = "POST /order", "POST /payment"
SCENES = {
    "fee": ("replicas", [ORDER], "both-timers"),
    "counted": ("replicas", [ORDER], "both-timers"),
    "weekly": ("replicas", [ORDER], "both-timers"),
    "monthly": (None, [ORDER], "timer-twice"),
    "lease": ("replicas", [ORDER], "lease-expires"),
    "token": ("replicas", [ORDER, "GET /me"], "clock-skew"),
    "names": ("replicas", ["PUT /name/ada", "PUT /name/bob"], "clock-skew"),
    "payment": (None, [ORDER, PAYMENT], "after-expiry"),
    "overlap": (None, [ORDER, PAYMENT], "timer-race"),
    "reservation": (None, [ORDER, PAYMENT], "expiry-error"),
    "refund": (None, [ORDER], "timer-twice"),
    "crash": (None, [ORDER], "timer-crash"),
    "night": (None, [ORDER], "timer-skipped"),
}
"""For each, its architecture, its journey, and the cause of its finding."""
OF_TIME = "both-timers", "lease-", "clock-", "after-expiry", "expiry-", "timer-"


def broken(tmp_path, monkeypatch, scene, *, on="local", sound=False, journey=None, **options):
    project = shutil.copytree(Path(__file__).parent / "systems/projects/timers", tmp_path / "timers")
    architecture, journey = (None, journey) if journey else SCENES[scene][:2]
    (project / "polyarch.yaml").write_text(f"journey: [{', '.join(journey)}]\n")
    monkeypatch.setenv("SCENE", scene)
    monkeypatch.setenv("SOUND", "1" * sound)
    monkeypatch.setenv("POLYARCH_STACKS", "off")
    return pa.break_(project, on=on, **{"as_": architecture} | options)


def causes(found):
    return [finding.cause.split()[0] for finding in found.findings if finding.cause.startswith(OF_TIME)]
