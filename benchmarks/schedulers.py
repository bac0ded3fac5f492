"""``break --as replicas`` on a nightly fee in four schedulers, without a lock and with one.

``make bench-timers`` installs the libraries.  It fails unless each bug gets ``no``, and each twin ``yes``."""

import argparse
import os
import shutil
import sys
import tempfile
import time
from pathlib import Path

import polyarch as pa

PROJECT = Path(__file__).parents[1] / "tests/systems/projects/schedulers"
SCHEDULERS = {
    "apscheduler": ("python:3-slim", "python with_apscheduler.py"),
    "celery": ("python:3-slim", "celery --app with_celery worker --beat --concurrency 1 --without-mingle"),
    "node-cron": ("node:26", "node with_node_cron.js"),
    "spring": ("eclipse-temurin:25", "java -cp '{libraries}/jars:{libraries}/jars/*' WithSpring"),
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("libraries", type=Path, help="the folder with node_modules and jars")
    parser.add_argument("--only", choices=SCHEDULERS, nargs="+", default=[*SCHEDULERS])
    options = parser.parse_args()
    libraries, wrong = options.libraries.absolute(), 0
    os.environ["NODE_PATH"] = str(libraries / "node_modules")
    for name in options.only:
        image, command = SCHEDULERS[name]
        for sound, wanted in ("", "no"), ("1", "yes"):
            os.environ.update(IMAGE=image, SCHEDULER=command.format(libraries=libraries), SOUND=sound)
            with tempfile.TemporaryDirectory() as folder:
                began = time.monotonic()
                project = shutil.copytree(PROJECT, Path(folder, "fees"))
                (row,) = pa.break_(project, on="local", as_="replicas").moves
            wrong += row.works != wanted
            seconds = time.monotonic() - began
            print(
                f"{name:12} {'twin' if sound else 'bug':4} {seconds:4.0f} s  {row.works}: {row.because}",
                flush=True,
            )
    return int(wrong > 0)


if __name__ == "__main__":
    sys.exit(main())
