"""Generated projects, read by Polyarch's reader for local programs and by Compose itself, which needs no
engine for that.  Where Compose is installed, ``local`` takes its answer; that must keep every line and note.
The same seeds every time; ``POLYARCH_EXPLORE=1`` tries twenty times as many."""

import json
import os
import random
import subprocess

import pytest

from polyarch.own_systems.readers.detect import read
from polyarch.own_systems.readers.engine import compose_program

pytestmark = pytest.mark.docker

SEEDS = range(600 if os.environ.get("POLYARCH_EXPLORE") else 30)
VARIABLES = ["$A", "${A}", "$EMPTY", "${NO}", "$$", "${NO:-x y}", "${EMPTY-x}", "${EMPTY:-$A}", "${A:+set}",
             "${NO+set}", "${NO:-${A}}", '${NO:-{"a": 1}}', "$DOT", "${COMPOSE_PROJECT_NAME}",
             "$ ", "$1"]  # fmt: skip
TEXT = ["a", "b c", "é", "#", " #", "=", ":", "{", "}", "\t", "%", "*"]
ESCAPES = ["\\n", "\\t", "\\\\", "\\$", "\\x", '\\"', "\\'", "\\0101"]
SCALARS = ["1.10", "007", "08", "0x1F", "0o17", "1_000", "1e3", "-0", "+5", "1.0", ".5", "12345678.9", "1e21",
           "0.00001", "99999999999999999999", "yes", "No", "True", "tRue", "22:22", "1.2.3", "~", "''",
           "!!str 1.10", "'1.10'", "2024-01-02"]  # fmt: skip
WORDS = ["a", "'b c'", '"d e"', "''", "f\\ g", "$$HOME", "*.py", "x'y'z", '"it\'s"', "'\\n'", '"\\""', "#no",
         "$$(a b)", "`a b`", "'a;b'", "$A", "&& c", "| c", "2>&1", "a>b", "\n"]  # fmt: skip


class Project:
    def __init__(self, seed, folder):
        self.chance, self.folder = random.Random(seed), folder
        self.pick = self.chance.choice

    def some(self, choices, most=3):
        return self.chance.choices(choices, k=self.chance.randint(0, most))

    def write(self, name, text):
        (self.folder / name).parent.mkdir(exist_ok=True)
        (self.folder / name).write_bytes(text.encode())

    def env_file(self, names):
        lines = []
        for name in self.some(names, 5):
            quote = self.pick(["", "", "'", '"'])
            inside = ["\n", {"'": '"', '"': "'"}[quote]] if quote else []
            value = (
                quote + "".join(self.some([*VARIABLES, *TEXT, *ESCAPES, *inside, f"${names[0]}"], 4)) + quote
            )
            line = self.pick(["", "", "export ", "  "]) + name + self.pick(["=", "=", " = ", ": "]) + value
            lines += [line + self.pick(["", "", " # note", "  "]), *self.some(["", "# a=b", "A", "NO"], 1)]
        return "".join(line + self.pick(["\n", "\n", "\r\n"]) for line in lines)

    def fields(self, earlier):
        """Some fields of a service, in YAML's flow style."""
        pick, some, dumps = self.pick, self.some, json.dumps
        names = self.chance.sample(["V0", "V1", "V2", "V3", "A", "NO"], 3)
        texts = ["".join(some([*VARIABLES, *TEXT])) for _ in names]
        by_name = ", ".join(
            f"{n}: {pick([dumps(t), pick(SCALARS)])}" for n, t in zip(names, texts, strict=True)
        )
        needed = self.chance.sample(earlier, min(len(earlier), 2))
        conditions = ["service_started", "service_healthy", "service_completed_successfully"]
        raw = {"path": "raw.env", "format": "raw"}
        choices = {
            "environment": [
                f"{{{by_name}}}",
                dumps([pick([n, f"{n}={t}", f"{n}={t}"]) for n, t in zip(names, texts, strict=True)]),
            ],
            "env_file": ["one.env", dumps([pick(["one.env", raw]), "two.env"]),
                         "[{path: no.env, required: false}]"],
            "command": [dumps(" ".join(["env", *some(WORDS, 4)])), dumps(["env", *texts])],
            "entrypoint": ["env", "[env, -i]", "[]", "''"],
            "ports": ["['80']", "['127.0.0.1:81:82', 53/udp]", "['90-92:90-92']",
                      "[{target: 83}]", "['[::1]:1:84']"],
            "volumes": ["['./data:/data']", "['shared:/data:ro']", "[{type: bind, source: ., target: /app}]"],
            "restart": ["always", "'no'", "unless-stopped", "on-failure", "on-failure:3"],
            "deploy": ["{replicas: 2}", "{replicas: '${NO:-3}'}"],
            "depends_on": [dumps(needed), dumps({name: {"condition": pick(conditions)} for name in needed})],
        }  # fmt: skip
        return {
            key: pick(choices[key]) for key in self.chance.sample(sorted(choices), self.chance.randint(1, 5))
        }

    def services(self, services):
        return "volumes: {shared: {}}\nservices:\n" + "".join(
            f"  {name}:\n" + "".join(f"    {key}: {value}\n" for key, value in fields.items())
            for name, fields in services.items()
        )

    def generate(self):
        for folder in "", "more/":
            self.write(f"{folder}.env", "DOT=dot\n" + self.env_file(["DOT", "A", "EMPTY"]))
            self.write(f"{folder}data/file", "")
            for name in "one.env", "two.env":
                self.write(folder + name, self.env_file(["V0", "V1", "V2", "V4"]))
            self.write(
                f"{folder}raw.env", f"# x\n V1={''.join(self.some([*VARIABLES, *TEXT, *ESCAPES]))}\nA\n"
            )
        usual = {"image": "example/app", "command": "env"}
        self.write("more/base.yaml", self.services({"base": usual | self.fields([])}))
        self.write("more/part.yaml", self.services({"part": usual | self.fields([])}))
        main, changes = {}, {}
        for name in (f"s{number}" for number in range(8)):
            earlier = list(main)
            # No chains: in them, Compose drops an entry that repeats one of two levels above.
            bases = [
                "{file: more/base.yaml, service: base}",
                *(one for one in earlier if "extends" not in main[one]),
            ]
            main[name] = self.pick([usual, {"extends": self.pick(bases)}]) | self.fields(earlier)
            changes[name] = {
                key: self.pick([value, value, f"!override {value}", *["!reset null"] * (key != "command")])
                for key, value in self.fields(earlier).items()
            }
        main["off"] = usual | self.pick([{"profiles": "[tools]"}, {"profiles": "[on]"}, {"scale": "0"}])
        top = self.pick(["", "name: shop\n"]) + "include: [more/part.yaml]\n"
        self.write("compose.yaml", top + self.services(main))
        self.write(
            self.pick(["compose.override.yaml", "docker-compose.override.yml"]), self.services(changes)
        )


def as_compose_sees(service):
    restart, _, attempts = service.get("restart", "no").partition(":")
    return {
        "environment": {
            name: value for name, value in service.get("environment", {}).items() if value is not None
        },
        "command": (*(service.get("entrypoint") or ()), *(service.get("command") or ())),
        "ports": {port["target"] for port in service.get("ports", ()) if port["protocol"] == "tcp"},
        "volumes": {
            (v["source"], v["target"], v.get("read_only", False)) for v in service.get("volumes", ())
        },
        "restart": (restart != "no", int(attempts or 0) if restart == "on-failure" else None),
        "replicas": service.get("scale", service.get("deploy", {}).get("replicas", 1)),
        "needs": {
            name: need["condition"].split("_")[1] for name, need in service.get("depends_on", {}).items()
        },
    }


def as_we_see(service):
    return {
        "environment": {name: value for name, value in service.environment.items() if name != "PATH"},
        "command": service.command,
        "ports": set(service.published),
        "volumes": {(v.name or v.source, v.target, v.read_only) for v in service.volumes},
        "restart": (service.restarts, service.on_failure),
        "replicas": service.replicas,
        "needs": service.needs,
    }


@pytest.mark.parametrize("seed", SEEDS)
def test_a_generated_project_is_read_as_compose_reads_it(seed, tmp_path):
    Project(seed, tmp_path).generate()
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(tmp_path),
        "A": "a $b",
        "EMPTY": "",
        "COMPOSE_PROFILES": "on",
        "POLYARCH_COMPOSE": "off",
    }
    command = [*compose_program(), "config", "--format", "json"]
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
    if "Invalid template" in done.stderr:  # a quote or a comment has cut a variable short
        with pytest.raises(ValueError, match=r"\.env:\d+: .* without its \}"):
            read(tmp_path / "compose.yaml", environment)
        return
    assert done.returncode == 0, done.stderr[-500:]
    model = json.loads(done.stdout.replace("$$", "$"))
    theirs = {name: as_compose_sees(service) for name, service in model["services"].items()}
    description = read(tmp_path / "compose.yaml", environment)
    ours = {service.name: as_we_see(service) for service in description.services}
    assert description.name == model["name"]
    assert ours.keys() == {name for name, service in theirs.items() if service["replicas"]}
    for name, service in ours.items():
        for field, value in service.items():
            assert value == theirs[name][field], f"{name}: {field}"
    with_compose = read(tmp_path / "compose.yaml", environment | {"POLYARCH_COMPOSE": ""})
    assert with_compose.notes == description.notes
    for theirs, service in zip(with_compose.services, description.services, strict=True):
        assert as_we_see(theirs) == ours[service.name]
        for field in service.places.keys() & theirs.places.keys():  # Compose omits empty fields
            assert theirs.places[field] == service.places[field]


def test_a_file_that_only_compose_reads_runs(tmp_path):
    """YAML allows an anchor's name to be used again, but PyYAML does not."""
    (tmp_path / "compose.yaml").write_text(
        "services:\n  a: {image: x, command: &c env}\n  b: {image: x, command: &c env -i}\n"
    )
    with pytest.raises(ValueError, match="not YAML"):
        read(tmp_path / "compose.yaml", {**os.environ, "POLYARCH_COMPOSE": "off"})
    assert [service.command for service in read(tmp_path / "compose.yaml").services] == [
        ("env",),
        ("env", "-i"),
    ]
