"""The calls to a real MariaDB are read although it accepts only TLS."""

import re
import sys

import pytest
import trustme

import polyarch as pa
from rewinding import require

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces", "without_lines")]


@pytest.mark.further
@pytest.mark.parametrize("project", ["coupons"], indirect=True)
def test_a_double_redemption_is_found_and_its_twin_is_cleared(project):
    require("mariadbd")
    (project / ".env").write_text(f"PYTHON={sys.executable}\n")
    (project / "tls").mkdir()
    trustme.CA().issue_cert("db").private_key_and_cert_chain_pem.write_to_path(project / "tls/db.pem")
    found = pa.break_(project, on="local", fault_kinds=["race"], workers=1)
    assert [(one.kind, one.request) for one in found.findings] == [("race", "POST /careless")], found.text()
    assert not found.calls.gaps, found.text()
    assert "credits gains 2 rows instead of 1" in found.findings[0].evidence
    assert re.search(r"(?m)^POST /careful +ok ", found.text()), found.text()
    first_calls = {one.request: one.calls[0].call.name for one in found.calls.requests}
    assert first_calls == {"POST /careless": "SELECT FROM coupons", "POST /careful": "UPDATE coupons"}
