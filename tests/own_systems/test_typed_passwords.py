"""A typed password is masked whatever it looks like, and Polyarch's own wording stays as it is."""

from urllib.parse import quote_plus

import pytest

from polyarch.core import Response
from polyarch.core.redaction import redacted, redacted_log, remember_typed, spare, without_secrets
from polyarch.diagnosis.copy.paths import without_ids
from polyarch.diagnosis.findings.record import Finding, Location
from polyarch.diagnosis.findings.request_names import is_called, is_listed
from polyarch.diagnosis.oracle.checkers.wording import ignore_entry, name_of
from polyarch.diagnosis.oracle.usual.facts import Kind, Place
from polyarch.own_systems.description.fingerprints import fingerprints
from polyarch.own_systems.description.masking import redact_logs
from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.requests.shapes import shape_of
from polyarch.own_systems.requests.statuses import words_of
from polyarch.runtimes.links.protocols.names import without_values

WEAK = ["sunflower", "admin", "test", "password", "race", "pw", "frog", "4821"]


@pytest.mark.parametrize("password", WEAK)
@pytest.mark.parametrize(
    "form",
    ["POST /doors: web>store SET door:§", "GET §", "POST /doors/§/open", "(GET /a?q=§)", 'note becomes "§"'],
)
def test_it_is_masked_in_the_data_that_a_sentence_quotes(form, password):
    remember_typed([password])
    assert redacted(form.replace("§", password)) == form.replace("§", "***")


@pytest.mark.parametrize("password", WEAK)
def test_it_is_masked_anywhere_in_data(password):
    remember_typed([password])
    assert redacted_log(f"ada tried {password} at door_{password}") == "ada tried *** at door_***"
    assert words_of(f"<p>{password} is wrong</p>") == "*** is wrong"
    key = Kind(Place("store", f"doors-{password}"), "insert", unit="key")
    assert name_of(key) == "doors-***"


def test_a_rare_word_is_masked_in_any_sentence():
    remember_typed(["sunflower"])
    assert redacted("It says sunflower, or mysunflower1.") == "It says ***, or my***1."


def test_it_is_masked_in_other_spellings():
    password = 'blue-meadow-42 <ä&"'
    remember_typed([password])
    spellings = [quote_plus(password), 'blue-meadow-42 <\\u00e4&\\"', "blue-meadow-42 &lt;ä&amp;&quot;"]
    assert [redacted(text) for text in (*spellings, without_values(password))] == ["***"] * 4


@pytest.mark.parametrize(
    "password", ["admin", "test", "password", "race", "store", "error", "shopfront", "13"]
)
def test_a_finding_keeps_its_structure_and_its_wording(password):
    spare(["store", "/home/ada/shopfront"])
    remember_typed([password])
    finding = Finding(
        kind="race",
        part="store",
        fault="race",
        evidence="The user's test of the admin's password is a race in admin.py:13, with an error.",
        repeat="polyarch run /home/ada/shopfront/compose.yaml --fault crash:store-0 --tests 'pytest test'",
        advice='Send {"password": "***"}, and set ignore: ["orders"].',
        locations=(Location("admin/test.py", 13, "password", 'body["password"]'),),
    )
    assert without_secrets(finding) == finding


def test_no_judgement_depends_on_it():
    service = Service(name="web", command=("serve", "--door", "sunflower"), folder="")
    system = Description(name="shop", file="compose.yaml", root=".", services=(service,))
    before = fingerprints(system)
    remember_typed(["sunflower", "error", "refund"])
    assert fingerprints(system) == before
    assert shape_of(Response(200, b"An error has occurred")).trouble == "An error has occurred"
    assert is_listed(f"POST {without_ids('/orders/refund')}", ["POST /orders/refund"])


@pytest.mark.parametrize("password", WEAK)
def test_stored_names_are_recognised(password):
    remember_typed([password])
    call = f"POST /doors: web>store SET door:{password}"
    assert is_called(call, call)
    assert is_called(call, "POST /doors: web>store SET door:***")
    assert not is_called("POST /doors: web>store SET door:open", call)


def test_a_stored_name_with_random_letters_is_recognised():
    assert is_called(f"POST {without_ids('/hooks/qzjxkvbwpfmhdtrn')}", "POST /hooks/qzjxkvbwpfmhdtrn")


def test_the_output_of_the_tests_is_masked(tmp_path):
    (tmp_path / "traffic.txt").write_text("logging in with admin\n")
    remember_typed(["admin"])
    redact_logs(Description(name="shop", file="compose.yaml", root=".", services=(), logs=str(tmp_path)))
    assert (tmp_path / "traffic.txt").read_text() == "logging in with ***\n"


def test_a_key_that_is_masked_whole_is_not_offered_for_ignoring():
    remember_typed(["admin"])
    assert ignore_entry(Kind(Place("store", "admin"), "insert", unit="key")) == ""
