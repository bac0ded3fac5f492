"""Imports Kinto's image and PostgreSQL's into the private engine, from the packages that are installed:

python kinto_image.py ENVIRONMENT [IMAGE]
"""

import os
import sys
import sysconfig
from importlib import metadata
from pathlib import Path

from packaging.requirements import Requirement

from polyarch.own_systems.readers.engine import connect, find_engine

sys.path.append(str(Path(__file__).parents[1] / "engine"))
from images import image, make_all

(packages,) = Path(sys.argv[1]).glob("lib/python*/site-packages")
names, files = ["kinto", "psycopg2-binary", "zope.sqlalchemy"], set()
for name in names:
    for found in metadata.distributions(name=name, path=[str(packages)]):
        files |= {os.path.normpath(file.locate()) for file in found.files}
        needed = (
            one for one in map(Requirement, found.requires or ()) if not one.marker or one.marker.evaluate()
        )
        names += [one.name for one in needed if one.name not in names]

make_all(client := connect(find_engine()))
tag = sys.argv[2] if sys.argv[2:] else "kinto:released"
python = os.path.realpath(sys.executable)
image(
    client, tag, programs=[python], trees=[sysconfig.get_path("stdlib")],
    files=filter(os.path.exists, files), changes=[f"ENV PYTHONPATH={packages}"],
    texts={"/bin/kinto": f'#!/bin/sh\nexec {python} {Path(sys.argv[1], "bin", "kinto")} "$@"\n'},
)  # fmt: skip
