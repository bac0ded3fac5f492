"""One distributed system, many architectures: run it, break it, measure it, choose.

    import polyarch as pa

    pa.run("raft", "kv", faults="crash:server-0@2-4")
    pa.compare("kv", ["raft", "chain:servers=5"])

The functions are those of ``polyarch.api``.  The other names are those needed to write a node, a job or an
architecture, from ``polyarch.core``.  Both modules are imported at their first use.
"""

from polyarch import compiled, moved  # noqa: F401  (before the modules that they stand for)

TYPE_CHECKING = (
    False  # type checkers set it to true; importing typing would take longer than the rest of this file
)
if TYPE_CHECKING:
    from polyarch.api import (
        BadUse,
        CheckRecord,
        Comparison,
        Diagnosis,
        Exported,
        Placed,
        Profile,
        Replay,
        RunRecord,
        Scale,
        Sweep,
        Transparency,
        Verified,
        acalibrate,
        acheck,
        acompare,
        aexport,
        aplace,
        areplay,
        arun,
        ascale,
        atransparency,
        averify,
        calibrate,
        check,
        compare,
        export,
        place,
        replay,
        run,
        scale,
        transparency,
        verify,
    )
    from polyarch.core import (
        Architecture,
        Asker,
        BadArguments,
        Broken,
        Bulk,
        Component,
        Conflict,
        Control,
        Disk,
        Dns,
        DnsQuery,
        DnsRecord,
        DnsReply,
        Done,
        Env,
        Experimenter,
        Failure,
        Framed,
        Future,
        Http,
        Job,
        Measure,
        Node,
        OneServer,
        Operation,
        Over,
        Overloaded,
        Pool,
        Random,
        Record,
        Reference,
        Refused,
        Request,
        Response,
        Services,
        System,
        Task,
        Thread,
        Timeout,
        Timer,
        TooLarge,
        UnknownMethod,
        Unreachable,
        Verdict,
        Visit,
        Web,
        answers,
        asker,
        first,
        gather,
        get,
        oneway,
        parameter,
        post,
        rpc,
        services,
        settle,
    )  # fmt: skip

__all__ = [
    "Architecture", "Asker", "BadArguments", "BadUse", "Broken", "Bulk", "CheckRecord", "Comparison",
    "Component", "Conflict", "Control", "Diagnosis", "Disk", "Dns", "DnsQuery", "DnsRecord", "DnsReply",
    "Done", "Env", "Experimenter", "Exported", "Failure", "Framed", "Future", "Http", "Job", "Measure",
    "Node", "OneServer", "Operation", "Over", "Overloaded", "Placed", "Pool", "Profile", "Random", "Record",
    "Reference", "Refused", "Replay", "Request", "Response", "RunRecord", "Scale", "Services", "Sweep",
    "System", "Task", "Thread", "Timeout", "Timer", "TooLarge", "Transparency", "UnknownMethod",
    "Unreachable", "Verdict", "Verified", "Visit", "Web", "acalibrate", "acheck", "acompare", "aexport",
    "answers", "aplace", "areplay", "arun", "ascale", "asker", "atransparency", "averify", "calibrate",
    "check", "compare", "export", "first", "gather", "get", "oneway", "parameter", "place", "post",
    "replay", "rpc", "run", "scale", "services", "settle", "transparency", "verify",
]  # fmt: skip


if not TYPE_CHECKING:  # otherwise type checkers would accept every name

    def __getattr__(name):
        if name not in __all__:
            raise AttributeError(f"module 'polyarch' has no attribute {name!r}")
        from polyarch import core

        if name in core.__all__:
            return getattr(core, name)
        from polyarch import api

        return getattr(api, name)

    def __dir__():
        return [*globals(), *__all__]
