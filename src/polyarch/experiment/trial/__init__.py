"""One architecture, deployed on one runtime: loaded, broken and judged.

``spec`` holds the settings, ``trial`` runs them, and ``aggregate`` turns histories into figures.

``judge`` heals the faults, waits, audits and judges, for both ``run`` and ``check``."""
