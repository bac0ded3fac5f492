"""The parts of the headline of a run that goes on: an outage, stuck operations, and the job's progress."""

from collections.abc import Collection, Iterable, Mapping

from polyarch.core import Job
from polyarch.core.picture import Snapshot
from polyarch.experiment.recording.format import Run
from polyarch.report.view.page import band
from polyarch.report.view.structure import OFFICES, role_at, with_article
from polyarch.report.view.telling import Told, seconds

_SILENT = 1_000_000
"""The least number of microseconds without a success that counts as an outage."""
_DUE = 10
"""So many operations are almost never missing by chance."""


def outage(run: Run, told: Told, load: float) -> str:
    """How long nothing has succeeded, if operations were due or have failed; otherwise empty.  Faults are
    named only if one of them began with the outage, and still lasts.  ``load``: the factor of the rate."""
    o = run.operations
    good = [(begin, end) for begin, end, outcome in zip(o.begin, o.end, o.outcome) if not outcome]
    last = max((end for _, end in good), default=0)
    usual = max(_SILENT, _DUE * 1e6 / (run.rate * load) if run.rate else 0)
    has_failed = any(begin > last and outcome for begin, outcome in zip(o.begin, o.outcome))
    lasting = [incident for incident in told.incidents if incident.end is None]
    if not has_failed and not good and not run.rate:  # the first operations of a closed loop may be long
        return ""
    if run.duration - last <= (_SILENT if has_failed else usual):
        return ""
    waited = run.duration - last
    causes = [incident for incident in lasting if last - usual <= incident.start <= last + usual]
    if not causes:
        return f"No operation has succeeded for {seconds(waited)}."
    waited = min(waited, run.duration - causes[0].start)
    return f"No operation has succeeded for {seconds(waited)}: {', '.join(map(band, lasting))}."


def stuck(run: Run, told: Told, unanswered: Iterable[int]) -> str:
    """The operations that a lasting fault holds up, which no latency shows yet; empty if there are none.
    ``unanswered``: when those that have not ended were sent."""
    lasting = [incident for incident in told.incidents if incident.end is None]
    if not lasting:
        return ""
    o, since = run.operations, lasting[0].start
    longest = max((end - begin for begin, end in zip(o.begin, o.end) if end < since), default=None)
    if longest is None:
        return ""
    patience = max(_SILENT, 2 * longest)
    count = sum(since - longest <= sent <= run.duration - patience for sent in unanswered)
    if not count:
        return ""
    those = "one operation has" if count == 1 else f"{count:,} operations have"
    waiting = f"At least {those} been waiting for over {seconds(patience)}"
    faults = ", ".join(map(band, lasting))
    if all(incident.kind == "crash" for incident in lasting):  # the wait may have another cause
        return f"{waiting} while {faults}."
    return f"{waiting}: {faults}."


def stalled(run: Run, told: Told, unanswered: Iterable[int]) -> str:
    """The beginning of an outage: operations wait, and none has succeeded since the last fault began."""
    if not told.incidents or (incident := told.incidents[-1]).end is not None:
        return ""
    o = run.operations
    has_succeeded = any(begin >= incident.start and not outcome for begin, outcome in zip(o.begin, o.outcome))
    if has_succeeded or not any(sent >= incident.start for sent in unanswered):
        return ""
    return f"No new operation has succeeded yet: {band(incident)}."


def backlog(unanswered: Collection[int]) -> str:
    """A sentence that follows the headline of an outage.  Only a sample of the operations is known."""
    return f" At least {len(unanswered):,} operations are waiting." if len(unanswered) > 1 else ""


def detection(run: Run, pictures: Mapping[str, Snapshot]) -> str:
    """How long it took until all living nodes considered the latest victim dead; empty until they do."""
    crashes = [fault for fault in run.disturbances if fault.kind == "crash" and fault.end is None]
    if not crashes or not pictures:
        return ""
    crash = max(crashes, key=lambda fault: fault.start)
    name = run.parts[crash.who[0]].name
    declared = {
        run.pictures.nodes[change.node]: change.at - crash.start
        for change in run.pictures.changes
        if change.at > crash.start and f"considers {name} dead" in change.says
    }
    if not declared.keys() >= pictures.keys():
        return ""
    return f"It took {seconds(max(declared.values()))} until all of them considered {name} dead."


def succession(run: Run, told: Told, pictures: Mapping[str, Snapshot]) -> str:
    """Who has the office of a leader that has died, and how soon it got it; empty until somebody has.
    ``pictures``: those of the living nodes."""
    if not told.incidents or not (death := told.incidents[-1]).led or death.kind != "crash" or death.who[1:]:
        return ""
    office = role_at(run, death.who[0], death.start)
    if office not in ("leader", *OFFICES):
        return ""
    holders = {name for name, picture in pictures.items() if picture.role == office}
    for change in run.pictures.changes:
        name = run.pictures.nodes[change.node]
        is_promoted = change.picture.role == office and " becomes " in change.says
        if change.at > death.start and is_promoted and name in holders:
            delay = seconds(change.at - death.start)
            return f"{name} became {with_article(office)} {delay} after {death.name} died."
    return ""


def living(run: Run, pictures: Mapping[int, Snapshot]) -> dict[str, Snapshot]:
    """The pictures of the nodes that run now, by address."""
    crashes = (fault for fault in run.disturbances if fault.kind == "crash" and fault.end is None)
    dead = {part for fault in crashes for part in fault.who}
    nodes, parts = run.pictures.nodes, run.pictures.parts
    return {nodes[node]: picture for node, picture in sorted(pictures.items()) if parts[node] not in dead}


def live_headline(
    run: Run,
    told: Told,
    job: Job | type[Job],
    pictures: Mapping[int, Snapshot],
    unanswered: Collection[int],
    load: float,
    measured: str = "",
    direct: str = "",
) -> str:
    """An outage, or else the job's progress or the stuck operations, together with what has been lost.
    ``pictures``: the latest of each node.  ``measured``: the progress, if it takes more than those to tell
    it.  ``direct``: a sentence that confines the failures to requests for the dead process."""
    alive = living(run, pictures)
    progress = measured or job.headline(alive)
    if stopped := outage(run, told, load) or ("" if progress else stalled(run, told, unanswered)):
        return stopped + backlog(unanswered)
    failures = told.headline if told.has_failures else ""
    if progress:
        everybody = {run.pictures.nodes[node]: picture for node, picture in pictures.items()}
        dead = {address: picture for address, picture in everybody.items() if address not in alive}
        sentences = [progress, detection(run, alive), job.unfinished_work(dead), direct or failures]
        if told.incidents and run.rate and run.operations.begin and not failures:
            sentences.append(stalled(run, told, unanswered) or stuck(run, told, unanswered) or told.headline)
    else:
        sentences = [failures, direct, stuck(run, told, unanswered)]
    account = " ".join(filter(None, sentences)) or told.headline
    return f"{succession(run, told, alive)} {account}".lstrip()
