"""The catalogue: all available jobs and architectures, and which of them fit together.

They are discovered, not listed: the catalogue contains the modules in ``catalogue/architectures`` and
``jobs``, and a user's own files, given by path.
"""

from __future__ import annotations

import difflib
import importlib
import inspect
import os
import pkgutil
import sys
import traceback
from collections.abc import Callable, Iterable
from functools import cache
from importlib.machinery import PathFinder
from pathlib import Path
from types import ModuleType
from typing import Any, TypeVar, cast

import polyarch.catalogue.architectures
import polyarch.catalogue.course
import polyarch.jobs
from polyarch.core import Architecture, Job
from polyarch.experiment.prescan import imports_a_neighbour, may_define
from polyarch.runtimes.loading import file_of, load_file

T = TypeVar("T")


WORDS = {
    "bittorrent": "swarm", "torrent": "swarm", "cdn": "edges", "content_delivery_network": "edges",
    "serverless": "functions", "faas": "functions", "lambda": "functions", "dht": "chord",
    "distributed_hash_table": "chord", "cap": "quorum", "dynamo": "quorum", "eventual_consistency": "quorum",
    "consensus": "raft", "2pc": "two_phase_commit", "saga": "sagas", "blockchain": "proof_of_work",
    "bitcoin": "proof_of_work", "gnutella": "flooding", "napster": "central_index", "kazaa": "superpeers",
    "soa": "service_oriented", "monolith": "client_server", "mapreduce": "map_reduce", "hadoop": "map_reduce",
    "boinc": "volunteers", "gfs": "chunk_store", "hdfs": "chunk_store", "sharding": "sharded",
    "load_balancer": "application_switch", "pubsub": "message_broker", "message_queue": "message_broker",
    "leader_election": "bully", "mutual_exclusion": "central_mutex", "vector_clocks": "logical_clocks",
    "lamport_clocks": "logical_clocks", "epidemic": "gossip", "failure_detector": "swim",
    "erasure_coding": "peer_storage", "mobile_agents": "mobile_code", "code_migration": "mobile_code",
    "p2p": "chord", "peer_to_peer": "chord", "overlay": "chord", "structured_p2p": "chord", "naming": "chord",
    "unstructured_p2p": "flooding", "hybrid": "superpeers", "replication": "primary_backup",
    "failover": "primary_backup", "caching": "edges", "cache": "edges", "edge_computing": "edges",
    "load_balancing": "application_switch", "clusters": "transport_switch", "partitioning": "sharded",
    "consistent_hashing": "sharded", "scalability": "replicated", "scaling": "replicated",
    "horizontal_scaling": "replicated", "vertical_scaling": "single_server", "consistency": "quorum",
    "fault_tolerance": "highly_available", "availability": "highly_available", "multi_tier": "three_tier",
    "n_tier": "three_tier", "tiers": "three_tier", "layers": "three_tier", "thin_client": "two_tier",
    "fat_client": "two_tier", "transactions": "two_phase_commit", "rpc": "two_computers",
    "split_brain": "primary_backup", "kafka": "message_broker", "rabbitmq": "message_broker",
    "threads": "thread_pool", "stateless": "signed_cookies", "stateful": "stateful_servers",
    "publish_subscribe": "message_broker", "messaging": "message_broker", "middleware": "message_broker",
    "clocks": "logical_clocks", "synchronization": "logical_clocks", "synchronisation": "logical_clocks",
    "dns": "dns_round_robin", "cloud": "functions", "grid": "volunteers", "resource_sharing": "shared_pool",
    "service_discovery": "service_oriented", "code_mobility": "mobile_code", "encryption": "encrypted_chord",
    "vertical_distribution": "three_tier", "horizontal_distribution": "replicated", "layered": "three_tier",
    "application_layering": "three_tier", "centralized": "client_server",
    "server_cluster": "transport_switch",
    "finite_state_machine": "event_loop", "event_driven_server": "event_loop", "unstructured": "flooding",
    "state_machine_replication": "raft", "replicated_state_machine": "raft",
    "unstructured_overlay": "flooding", "structured_overlay": "chord", "dns_switching": "dns_round_robin",
    "transport_layer_switching": "transport_switch", "application_layer_switching": "application_switch",
    "round_robin_dns": "dns_round_robin", "edge_server": "edges", "cloud_computing": "functions",
    "grid_computing": "volunteers", "serverless_computing": "functions", "function_as_a_service": "functions",
    "multithreaded_server": "thread_pool", "iterative_server": "single_threaded", "election": "bully",
    "concurrent_server": "thread_per_connection", "stateless_server": "signed_cookies",
    "remote_procedure_call": "two_computers", "distributed_commit": "two_phase_commit",
    "failure_detection": "swim", "high_availability": "highly_available", "hierarchical_p2p": "superpeers",
}  # fmt: skip
"""Words of textbooks, and the architectures that they lead to."""
_SPELLED = {
    "dht": "a distributed hash table (DHT)", "cdn": "a content delivery network (CDN)",
    "faas": "functions as a service (FaaS)", "soa": "a service-oriented architecture (SOA)",
    "cap": "the CAP theorem", "2pc": "two-phase commit (2PC)", "gfs": "the Google File System (GFS)",
    "p2p": "a peer-to-peer system (P2P)", "rpc": "remote procedure calls (RPC)",
}  # fmt: skip
"""The abbreviations among them, in full."""
TOPIC_WORDS = {
    "containers": "isolation", "container": "isolation", "docker": "isolation", "virtualization": "isolation",
    "virtualisation": "isolation", "virtual_machines": "isolation", "vm": "isolation",
    "vm_migration": "live_migration", "trust": "security", "attacks": "security",
    "concurrency": "concurrency_control", "locking": "concurrency_control", "locks": "concurrency_control",
    "maintainability": "complexity", "heterogeneity": "technology_diversity",
    "polyglot": "technology_diversity", "interoperability": "technology_diversity",
    "containerization": "isolation", "containerisation": "isolation", "p2p": "peer_to_peer",
    "decentralized": "peer_to_peer", "virtual_machine_migration": "live_migration",
    "server_organization": "server_design", "erlang": "server_design", "flask": "server_design",
    "stateful_versus_stateless": "server_state", "stateless_versus_stateful": "server_state",
    "stateful_versus_stateless_servers": "server_state", "stateless_versus_stateful_servers": "server_state",
    "scaling_up": "scaling_up_or_out", "scaling_out": "scaling_up_or_out",
    "scaling_up_versus_scaling_out": "scaling_up_or_out",
    "scaling_out_versus_scaling_up": "scaling_up_or_out",
    "vertical_versus_horizontal_scaling": "scaling_up_or_out",
    "horizontal_versus_vertical_scaling": "scaling_up_or_out",
    "functional_decomposition": "splitting_functionality", "request_dispatching": "request_switching",
    "spof": "single_point_of_failure",
}  # fmt: skip
"""Words of textbooks, and the topics of ``polyarch answer`` that they lead to."""


def as_word(name: str) -> str:
    """``Load balancer`` -> ``load_balancer``"""
    return name.lower().replace("-", "_").replace(" ", "_")


def example_of(name: str, word: str = "") -> str:
    """For one of ``WORDS``: ``chord is the example of a distributed hash table (DHT).``
    ``word``: the entry, if the name spells it differently."""
    word = word or as_word(name)
    return f"{WORDS[word]} is the example of {_SPELLED.get(word, repr(name))}."


class UnknownName(ValueError):
    """There is nothing with this name; the message may suggest another one."""


@cache
def architectures() -> dict[str, type[Architecture]]:
    """All architectures by name."""
    jobs()  # this also sets the names of the jobs that they offer
    modules = defining_modules(polyarch.catalogue.architectures)
    inside = [
        module for family in modules if hasattr(family, "__path__") for module in defining_modules(family)
    ]
    return discover([*modules, *inside], Architecture)  # type: ignore[type-abstract]


@cache
def jobs() -> dict[str, type[Job]]:
    """All jobs by name."""
    return discover(defining_modules(polyarch.jobs), Job)  # type: ignore[type-abstract]


def imported(base: type[T], also: str = "") -> dict[str, type[T]]:
    """The architectures or the jobs of the catalogue that have been imported, which this gives their names.
    ``also``: the name of one to import first, if there is one."""
    everything: Callable[[], Any] = jobs if base is Job else architectures
    if also and not _in_its_file(also, base):
        return cast("dict[str, type[T]]", everything())
    return _loaded(base)


def architecture(name: str) -> type[Architecture]:
    """An architecture by its name, or by the path of the file that defines it."""
    return _find(name, "architecture", Architecture, architectures)  # type: ignore[type-abstract]


def job(name: str) -> type[Job]:
    """A job by its name, or by the path of the file that defines it."""
    return _find(name, "job", Job, jobs)  # type: ignore[type-abstract]


def offered(architecture: type[Architecture]) -> tuple[type[Job], ...]:
    """The jobs that an architecture offers."""
    all_ = tuple(job for kind in (architecture, *architecture.variants) for job in kind.jobs)
    for job in all_:
        if job.__module__ == "__main__":
            called(job)
        else:
            _name(job, sys.modules[job.__module__])  # a user's own job
    return all_


def variant(architecture: type[Architecture], job: Any) -> type[Architecture]:
    """The variant of an architecture for a job; ``job``: a class, an instance, a name or None."""
    for kind in architecture.variants:
        if any(job in (its, its.name) or isinstance(job, its) for its in offered(kind)):
            called(architecture)
            kind.name = architecture.name
            return kind
    return architecture


def called(kind: Any) -> str:
    """The name of a class: its name in the catalogue, otherwise that of the class."""
    if not kind.__dict__.get("name"):
        _name_imported()
    if not kind.__dict__.get("name"):
        kind.name = kind.__name__
    return str(kind.name)


def is_path(name: str) -> bool:
    """Whether an architecture or a job is given by its file."""
    return name.endswith(".py") or ".py:" in name or "/" in name


def own_file(kind: Any) -> str:
    """The file that defines a user's class; empty for a class of the catalogue or of a notebook."""
    module = sys.modules.get(kind.__module__)
    if module is None or kind.__module__.startswith("polyarch."):
        return ""
    return file_of(module).removeprefix(os.path.join(os.getcwd(), ""))


def gap(architecture: type[Architecture], job: type[Job]) -> str:
    """The reason why an architecture does not offer a job; empty if it does."""
    if any(issubclass(its, job) for kind in (architecture, *architecture.variants) for its in kind.jobs):
        return ""
    reason = architecture.gaps.get(job.name)
    if reason:
        return reason
    names = ", ".join(its.name for its in offered(architecture))
    return f"{NOT_ITS_JOB} {job.port.__name__} operations; it offers {names}"


NOT_ITS_JOB = "its clients do not have"
"""Beginning of the reason for a gap that the architecture itself does not explain."""


def family(architecture: type[Architecture]) -> str:
    """Its folder in the catalogue; empty for a user's own architecture."""
    package, _, inside = architecture.__module__.partition(f"{polyarch.catalogue.architectures.__name__}.")
    return "" if package else inside.partition(".")[0].replace("_", "-")


def families() -> dict[str, list[str]]:
    """The names of the architectures in each family."""
    found: dict[str, list[str]] = {}
    for name, kind in architectures().items():
        found.setdefault(family(kind), []).append(name)
    return dict(sorted(found.items()))


def matrix() -> dict[str, dict[str, str]]:
    """For each job and architecture, the reason for a gap, or an empty string."""
    return {
        name: {a: gap(kind, wanted) for a, kind in architectures().items()} for name, wanted in jobs().items()
    }


def programs_of_lessons() -> list[str]:
    """The programs of the course's lessons: ``polyarch run messages`` works, but no list contains it."""
    return [module.name for module in pkgutil.iter_modules(polyarch.catalogue.course.__path__)]


def near(name: str, known: Iterable[str]) -> str:
    """A similar known name, or an empty string."""
    return next(iter(difflib.get_close_matches(name, list(known), 1, 0.6)), "")


def defining_modules(package: ModuleType) -> list[ModuleType]:
    """The modules of a package."""
    names = [m.name for m in pkgutil.iter_modules(package.__path__)]
    return [importlib.import_module(f"{package.__name__}.{name}") for name in names]


def discover(modules: Iterable[ModuleType], base: type[T]) -> dict[str, type[T]]:
    """The classes of a kind defined in some modules, by name; the default name is that of the file."""
    found = {_name(kind, module): kind for module in modules for kind in defined_in(module, base)}
    return dict(sorted(found.items()))


def defined_in(module: ModuleType, base: type[T]) -> list[type[T]]:
    """The classes of a kind that are defined in the module itself."""
    classes: list[Any] = [kind for kind in vars(module).values() if inspect.isclass(kind)]
    return [
        kind
        for kind in classes
        if kind.__module__ == module.__name__ and base in kind.__mro__ and not inspect.isabstract(kind)
    ]


def _name(kind: Any, module: ModuleType) -> str:
    if not kind.__dict__.get("name"):
        kind.name = module.__name__.rpartition(".")[2]
    return str(kind.name)


def _in_its_file(name: str, base: type[T]) -> type[T] | None:
    """The architecture or job of this name, if its file has the same; found without importing the others."""
    if not (name.isidentifier() and name.islower()):
        return None
    package = polyarch.jobs if base is Job else polyarch.catalogue.architectures
    root = Path(package.__path__[0])
    for folder in [root] if base is Job else root.iterdir():
        if os.path.isfile(folder / f"{name}.py") or os.path.isfile(folder / name / "__init__.py"):
            importlib.import_module(".".join([package.__name__, *folder.relative_to(root).parts, name]))
            _loaded(Job)
            return _loaded(base).get(name)
    return None


def _loaded(base: Any) -> dict[str, Any]:
    """The architectures or the jobs of the catalogue's modules that are already imported."""
    package, depth = (polyarch.jobs, 2) if base is Job else (polyarch.catalogue.architectures, 4)
    inside = f"{package.__name__}."
    modules = [m for n, m in list(sys.modules.items()) if n.startswith(inside) and n.count(".") == depth]
    return discover(modules, base)


def _name_imported() -> None:
    for base in Job, Architecture:
        imported(base)


def _find(name: str, what: str, base: type[T], all_: Callable[[], dict[str, type[T]]]) -> type[T]:
    if is_path(name):
        return _load(Path(name), what, base)
    if alone := _in_its_file(name, base):
        return alone
    known = all_()
    if name in known:
        return known[name]
    if name in programs_of_lessons():
        module = importlib.import_module(f"{polyarch.catalogue.course.__name__}.{name}")
        for kind in defined_in(module, base):
            _name(kind, module)
            return kind
    if what == "architecture" and name in jobs():
        offering = [a for a, kind in architectures().items() if not gap(kind, jobs()[name])]
        raise UnknownName(f"{name} is a job; architectures that offer it: {', '.join(offering) or 'none'}")
    if what == "job" and name in architectures():
        names = ", ".join(its.name for its in offered(architectures()[name]))
        raise UnknownName(f"{name} is an architecture; jobs that it offers: {names or 'none'}")
    if what == "architecture" and (word := as_word(name)) in WORDS:
        return known[WORDS[word]]
    if what == "architecture" and (topic := TOPIC_WORDS.get(word, word)) in TOPIC_WORDS.values():
        raise UnknownName(f"{name} is a topic, not an architecture; run: polyarch answer {topic}")
    meant = near(name, known)
    hint = f"did you mean {meant!r}?" if meant else f"there are: {', '.join(known) or 'none'}"
    raise UnknownName(f"no such {what}: {name!r}; {hint}")


def _load(path: Path, what: str, base: type[T]) -> type[T]:
    """The architecture or job defined by a user's own file; ``mine.py:Farm`` names one of several."""
    file, _, wanted = path.name.partition(".py:")
    path = path.with_name(f"{file}.py") if wanted else path
    kinds = _outermost(defined_in(own_module(path, base), base))
    if wanted:
        known = {kind.__name__: kind for kind in kinds}
        if wanted not in known:
            raise UnknownName(f"{path} defines no {what} {wanted!r}; it has {', '.join(known) or 'none'}")
        return known[wanted]
    if len(kinds) != 1:
        names = f" ({', '.join(kind.__name__ for kind in kinds)})" if kinds else ""
        hint = f", as in {path}:{kinds[-1].__name__}" if kinds else ""
        raise UnknownName(f"{path} defines {len(kinds)} {what}s{names}; exactly one is needed{hint}")
    return kinds[0]


def _outermost(kinds: list[type[T]]) -> list[type[T]]:
    """Leave out a job without ``check`` that only serves as the base of another one."""
    bases = [base for kind in kinds for base in kind.__mro__[1:]]
    return [kind for kind in kinds if kind not in bases or getattr(kind, "check", None) is not Job.check]


def offering_in(module: ModuleType, file: str, job: type[Job]) -> dict[str, type[Architecture]]:
    """The architectures of a user's file that offer a job, by the words that name them in a command."""
    kinds = defined_in(module, Architecture)  # type: ignore[type-abstract]
    _name_all(kinds, module)
    return {f"{file}:{k.__name__}" if len(kinds) > 1 else file: k for k in kinds if not gap(k, job)}


def _name_all(kinds: list[Any], module: ModuleType) -> None:
    """A file's only architecture has the name of the file; several have those of their classes."""
    for kind in kinds:
        called(kind) if len(kinds) > 1 and issubclass(kind, Architecture) else _name(kind, module)


_texts: dict[str, bytes] = {}
"""By module name, the source of each file that was executed here."""


def own_module(path: Path, *bases: type) -> ModuleType:
    """Import a file given by the user.  It is executed only if it may define one of ``bases``: an
    architecture, a job.  The module has the file's name, unless another module has it: then the path."""
    if not path.is_file():
        raise UnknownName(f"{'this is a folder' if path.is_dir() else 'no such file'}: {path}")
    file = path.resolve()
    if file.suffix != ".py":
        raise UnknownName(f"{path} is not a Python file: its name must end in .py")
    if not may_define(file, bases):
        wanted = " or ".join(base.__name__ for base in bases)
        raise UnknownName(
            f"{path} defines no {wanted.lower()}, so it was not run; it needs a class that inherits "
            f"from {wanted} (from polyarch.core import {bases[0].__name__})"
        )
    name = file.stem
    taken = sys.modules.get(name) or PathFinder.find_spec(name)
    origin = getattr(taken, "__file__", getattr(taken, "origin", None))
    if name in sys.stdlib_module_names or (taken is not None and origin != str(file)):
        name = "_".join(["user", *file.with_suffix("").parts[1:]])
    module, text = sys.modules.get(name), file.read_bytes()
    if (
        module is None or _texts.get(name, text) != text
    ):  # the file may have been edited during a notebook session
        try:
            module = _with_neighbours(name, file)
        except KeyboardInterrupt:
            raise
        except BaseException as error:  # a file may even exit
            raise UnknownName(_why(path, file, error)) from error
        _texts[name] = text
    _name_imported()  # those that it builds on
    for base in bases:
        _name_all(defined_in(module, base), module)
    return module


def _with_neighbours(name: str, file: Path) -> ModuleType:
    """Load a file, which may import those beside it.  Its folder gets on the path only if that is needed."""
    if (folder := str(file.parent)) not in sys.path and imports_a_neighbour(file):
        sys.path.append(folder)
    try:
        return load_file(name, file)
    except ModuleNotFoundError as error:  # such as that of ``import_module``
        if folder in sys.path or not error.name or PathFinder.find_spec(error.name, [folder]) is None:
            raise
    sys.path.append(folder)
    return load_file(name, file)


def _why(path: Path, file: Path, error: BaseException) -> str:
    """``mine.py:12: NameError: name 'Nod' is not defined``"""
    lines = [f.lineno for f in traceback.extract_tb(error.__traceback__) if f.filename == str(file)]
    line = error.lineno if isinstance(error, SyntaxError) else lines[-1] if lines else None
    text = error.msg if isinstance(error, SyntaxError) else " ".join(str(error).split())
    return f"{path}{f':{line}' if line else ''}: {type(error).__name__}: {text}"
