"""Stand-ins for outside hosts, in namespaces without a route out."""

import pytest

import polyarch as pa

pytestmark = [
    pytest.mark.systems,
    pytest.mark.usefixtures("namespaces"),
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
