"""One architecture, deployed on one runtime: loaded, broken and judged.

``spec`` holds the settings, ``trial`` runs them, ``judge`` heals and audits the system afterwards, and
``aggregate`` turns histories into figures.
"""
