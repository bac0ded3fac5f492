"""Stand-ins for outside hosts, in namespaces without a route out."""

import pytest
from msgspec.structs import replace

import polyarch as pa
from polyarch.diagnosis.findings.baseline import was_examined

pytestmark = [
    pytest.mark.systems,
    pytest.mark.usefixtures("namespaces", "without_lines"),
    pytest.mark.parametrize("project", ["outside"], indirect=True),
]


def test_real_clients_trust_the_stand_ins_and_understand_them(project):
    (project / "polyarch.yaml").write_text("""
services:
  clients: {command: python clients.py}
  web: {depends_on: {clients: {condition: service_completed_successfully}}}
stand_ins:
  "*.files.test":
  api.pay.test:
    POST /v1/payment_intents: {json: {id: "{id}", status: succeeded}}
""")
    run = pa.run(project / "compose.yaml", on="local", ask="POST /orders", duration=0.5, rate=4)
    assert run.operations.ok == run.operations.attempted > 0


def test_a_refusal_is_an_outage_or_else_a_risk(project):
    found = pa.run(project / "compose.yaml", on="local", ask="POST /sound", fault_kinds="http-503")
    assert [one.place for one in found.findings] == [
        ("down", "api.pay.test", "http-503"),
        ("risk", "smtp.mail.test", "http-503"),
    ]
    assert (found.exit_code, [*found.unjudged]) == (3, ["POST /sound"])
    earlier = replace(found, failures=(), examined={"http-503": ("web",)})
    assert [
        was_examined(found.findings[0], one, prolonged=False, quick=False) for one in (found, earlier)
    ] == [True, False]


def test_no_target_is_met_if_a_client_rejects_a_stand_in(project):
    web = project / "web.py"
    web.write_text(
        web.read_text().replace(
            "starttls(context=TLS", "starttls(context=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)"
        )
    )
    found = pa.run(
        project / "compose.yaml",
        on="local",
        parts="api.pay.test",
        ask="POST /sound",
        fault_kinds="mute",
        expect="partial=0",
    )
    assert "rejected the certificate of the stand-in for smtp.mail.test" in found.remarks[1]
    assert "web at smtp.mail.test" in found.calls.unknown("partial")
    assert (found.exit_code, found.expected[0].met) == (3, None)
