"""A rule that is never asked, or that holds whatever happens, must not pass in silence."""

import json
import re
from types import SimpleNamespace

import pytest

import polyarch as pa
from polyarch.cli.testing import Check
from polyarch.experiment import catalogue

SYSTEM = """
import polyarch as pa

class Store(pa.Node):
    @pa.rpc
    async def has(self, key: int) -> bool:
        return False

class Keeping(pa.Job):
    port = Store

    def visits(self, random):
        while True:
            yield (pa.Operation("has", (1,)),)

    def check(self, history, audit):
        return [pa.Verdict("nothing is made up", not any(done.value for done in history))]
{job}

class One(pa.Architecture):
    jobs = (Keeping,)

    def build(self, system):
        system.role("store", store := Store())
        system.clients(store)
{architecture}
"""
ASK = "    async def finally_ask(self, client, history):\n        "


@pytest.fixture
def check(polyarch, tmp_path):
    def checked(*options, job="", architecture=""):
        file = tmp_path / f"idle_{tmp_path.name}.py"
        file.write_text(SYSTEM.format(job=job, architecture=architecture))
        given = ("--seeds", 3, "--workers", 1, "--folder", tmp_path, *options)
        code, out, err = polyarch("check", file, *given)
        return SimpleNamespace(code=code, out=out, err=err)

    return checked


@pytest.mark.parametrize(
    "body",
    [
        'return [pa.Verdict("kept", all(client.has(key) for key in (1, 2)))]',
        'return [pa.Verdict("kept", all([client.has(key) for key in (1, 2)]))]',
        'return [pa.Verdict("kept", not [key for key in (1, 2) if not client.has(key)])]',
        'found = client.has(1)\n        return [pa.Verdict("kept", found != False)]',
        "found = {key: client.has(key) for key in (1, 2)}\n        return []",
        'return [pa.Verdict("kept", all(map(has := client.has, (1, 2))))]',
        'found = client.has(1)\n        return [pa.Verdict("kept", found is not await client.has(2))]',
        "found = all([client.has(1)])\n        await client.has(int(found))\n        return []",
        "def has(): return client.has(1)\n        return [pa.Verdict('kept', not not has())]",
    ],
)
def test_a_call_without_await_is_refused_with_its_line(check, body):
    done = check(job=ASK + body)
    assert done.code == 2
    assert ".py:19: client.has(…) does nothing without await" in done.err


@pytest.mark.parametrize(
    ("job", "said"),
    [
        (ASK + 'return [pa.Verdict("kept", client.has(1))]', "it was given a call without await"),
        (
            "    async def audit(self, client):\n        return self.converged(Store.has, 1)",
            "returns a call without await",
        ),
    ],
)
def test_a_call_that_is_passed_on_is_not_taken_for_its_result(check, job, said):
    done = check(job=job)
    assert done.code == 2
    assert said in done.err


@pytest.mark.parametrize(
    "body",
    [
        "found = await pa.gather(*[client.has(key) for key in (1, 2)])",
        "found = await pa.gather(*list(client.has(key) for key in (1, 2)))",
        "calls = {}\n        calls[1] = client.has(1)\n        found = [await c for c in calls.values()]",
        "call = client.has(1)\n        found = [await call]",
        "call = client.has(1)\n        calls = {1: call}\n        found = await pa.gather(*calls.values())",
        "found = [await (call := client.has(1))]",
        "calls = [client.has(key) for key in (1, 2)]\n        found = [await calls[0]]",
        "a = client.has(1)\n        b = client.has(2)\n        found = [await (a if history else b)]",
        "a = client.has(1)\n        b = client.has(2)\n        c = b or a\n        found = [await c]",
        "calls = {1: client.has(1),\n        2: client.has(2)}\n        found = [await calls[1]]",
        "calls = []\n        calls.append(client.has(1))\n        found = [await c for c in calls[1:]]",
        "self.call = client.has(1)\n        found = [] if history is not None else [await self.call]",
        "def two(): return (client.has(1),\n        client.has(2))\n        found = [await two()[0]]",
        "a = (client\n        .has(1))\n        found = await pa.gather(*[a][1:])",
    ],
)
def test_a_call_may_be_awaited_later(check, body):
    assert check(job=f'{ASK}{body}\n        return [pa.Verdict("empty", not any(found))]').code == 0


@pytest.mark.parametrize(
    "holds", [(False for _ in "a"), map(bool, ""), [].copy, lambda: False, [False], (False,)]
)
def test_a_verdict_refuses_what_is_always_true(holds):
    with pytest.raises(TypeError, match="'kept' would always hold"):
        pa.Verdict("kept", holds)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("where", "name", "hook"),
    [
        ("job", "Keeping.final_ask", "finally_ask"),
        ("job", "Keeping.final_audit", "audit"),
        ("job", "Keeping.invariants", "Architecture.invariants"),
        ("architecture", "One.finally_ask", "Job.finally_ask"),
        ("architecture", "One.invariant", "invariants"),
        ("architecture", "One.check_invariants", "invariants"),
    ],
)
@pytest.mark.parametrize("options", [(), ("--exhaustive",)])
def test_a_misspelled_hook_is_pointed_out(check, where, name, hook, options):
    done = check(*options, **{where: f"    def {name.partition('.')[2]}(self, *given):\n        return []"})
    assert f"Not used: {name}. Did you mean {hook}?" in done.out
    assert "The job's rules: nothing is made up." in done.out


def test_a_helper_is_not_taken_for_a_misspelled_hook(check):
    helper = "    def final_audit(self):\n        return []\n" + ASK + "return self.final_audit()"
    record = json.loads(check("--json", "-", job=helper).out)
    assert (record["misnamed"], record["tested"]) == ([], ["nothing is made up"])


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (
            "        def invariants(self, nodes, seen): ...",
            "One.build.invariants. Did you mean Architecture.",
        ),
        ("async def audit(self, client): ...", "audit. Did you mean Job.audit?"),
        ("    def safety(self, nodes, seen): ...", "One.safety. Did you mean invariants?"),
    ],
)
def test_a_hook_is_recognised_by_its_parameters(check, text, said):
    assert f"Not used: {said}" in check(architecture=text).out


@pytest.mark.parametrize("given", [(True, "kept"), ("kept", "lost 3", False)])
def test_a_verdict_refuses_swapped_arguments(given):
    with pytest.raises(TypeError, match="in this order"):
        pa.Verdict(*given)


@pytest.mark.parametrize("body", ["return False", "pass", "yield pa.Verdict('a', False)"])
def test_invariants_of_another_shape_are_bad_input(check, body):
    done = check(architecture=f"    def invariants(self, nodes, seen):\n        {body}")
    assert done.code == 2
    assert "One.invariants must yield a text for each violation" in done.err


@pytest.mark.parametrize("then", ["", "yield"])
def test_a_text_that_invariants_return_is_a_violation(check, then):
    body = f"return 'safe: no'\n        {then}"
    done = check(architecture=f"    def invariants(self, nodes, seen):\n        {body}")
    assert (done.code, "Broken: safe" in done.out) == (1, True)


@pytest.mark.parametrize("body", ["return []", "yield 'safe: no'"])
def test_async_invariants_are_refused_with_their_line(check, body):
    done = check(architecture=f"    async def invariants(self, nodes, seen):\n        {body}")
    assert done.code == 2
    assert ".py:26: One.invariants is not awaited: write def, without async" in done.err


MORE = "    def more(self, history):\n        "
CALLED = f"\n{ASK}list(self.more(history))\n        return []"
HELPER = "\n    async def kept(self, client):\n        return await client.has(1)"


@pytest.mark.parametrize(
    ("job", "said"),
    [
        (MORE + "return [d for d in history if d.outcome == 'success']", "the outcome 'success'"),
        (MORE + "return [d for d in history if d.outcome in ('fail', 'timeout')]", "the outcome 'timeout'"),
        (MORE + "return [d for d in reversed(history) if 'hass' == d.name and d.ok]", "the operation 'hass'"),
        (
            MORE + "return [one.name != 'get' for one in history]",
            "the operation 'get'",
        ),
        (ASK + "pa.Verdict('kept', await client.has(1)); return []", "the Verdict 'kept'"),
        (ASK + "if history: pa.Verdict('kept', False)\n        return []", "the Verdict 'kept'"),
        (MORE + "return [pa.Verdict('kept', not history)]", "the Verdict 'kept'"),
        (MORE + "return filter(lambda d: (d.name, d.ok) == ('Has', True), history)", "the operation 'Has'"),
        (ASK + "return [pa.Verdict('kept', all([self.kept(client)]))]" + HELPER, "the result of kept"),
    ],
)
@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_a_slip_in_a_rule_is_pointed_out_with_its_line(check, job, said):
    (slip,) = json.loads(check("--json", "-", job=job + CALLED * (MORE in job)).out)["misnamed"]
    assert re.fullmatch(rf"{said} \(idle_.*\.py:19\)", slip["name"])


def test_a_method_with_a_verdict_that_nothing_calls_is_pointed_out(check):
    assert "Not used: Keeping.more. Did you mean to call it?" in check(job=MORE + "pa.Verdict('a', 0)").out


@pytest.mark.parametrize(
    "job",
    [
        MORE + "return [d for d in history if d.outcome in ('ok', 'unknown') and d.name == 'has']",
        MORE + "return [d for d in history if d.name in 'has or not']",
        MORE + "return [d for d in history if d.name in ('has', 'contains')]",
        MORE + "return [v for v in self.check(history, None) if v.outcome == 'violated']",
        ASK + "return [pa.Verdict('all', pa.Verdict('part', bool(history)).holds)]",
        ASK + "if history: return []\n        return [pa.Verdict('idle', not history)]",
        ASK + "return [pa.Verdict('empty', not history)] if await client.has(1) else []",
        ASK + "return [pa.Verdict('empty', not any(await pa.gather(self.kept(client))))]" + HELPER,
    ],
)
def test_a_sound_rule_is_not_taken_for_a_slip(check, job):
    assert json.loads(check("--json", "-", job=job + CALLED * (MORE in job)).out)["misnamed"] == []


@pytest.mark.parametrize(("use", "slips"), [("", 1), ("\n        self.invariants()", 0)])
def test_invariants_of_a_node_are_pointed_out_unless_it_uses_them(polyarch, tmp_path, use, slips):
    node = "class Store(pa.Node):\n    def invariants(self): ...\n"
    text = SYSTEM.format(job="", architecture="").replace("class Store(pa.Node):\n", node)
    (file := tmp_path / f"in_node_{slips}.py").write_text(text.replace("-> bool:", "-> bool:" + use))
    out = polyarch("check", file, "--seeds", 3, "--workers", 1)[1]
    assert out.count("Not used: Store.invariants. Did you mean Architecture.invariants?") == slips


def test_a_test_that_passes_warns_of_a_rule_that_was_not_used(tmp_path):
    job = "    def final_ask(self, *given):\n        return []"
    (file := tmp_path / "in_a_test.py").write_text(SYSTEM.format(job=job, architecture=""))
    architecture = catalogue.own_module(file, pa.Architecture, pa.Job).One()
    with pytest.warns(UserWarning, match="Not used: Keeping.final_ask. Did you mean finally_ask"):
        Check(tmp_path)(architecture, seeds=3, workers=1)


def test_a_hook_that_the_order_of_the_bases_hides_is_pointed_out(polyarch, tmp_path):
    mixin = f"class Final:\n{ASK}return []\n\nclass Keeping(pa.Job, Final):"
    text = SYSTEM.format(job="", architecture="").replace("class Keeping(pa.Job):", mixin)
    (file := tmp_path / "hidden_hook.py").write_text(text)
    out = polyarch("check", file, "--seeds", 3, "--workers", 1)[1]
    assert "Not used: Final.finally_ask. Did you mean to inherit from Final first?" in out


def test_convergence_is_listed_among_the_rules(check):
    done = check(job="    async def audit(self, client):\n        return await self.converged(Store.has, 1)")
    assert "The job's rules: replicas converge; nothing is made up." in done.out
