"""The ways in which a diagnosis breaks a part."""

from __future__ import annotations

from polyarch.faults.kinds import FAULTS, OF_PROGRAMS, USUAL_FOR_APPLICATIONS

USUAL = USUAL_FOR_APPLICATIONS
"""Those that are tried unless the user names others, in their order."""
WAYS = {name: FAULTS[name] for name in (*USUAL, *OF_PROGRAMS)}
"""All that ``--fault-kinds`` takes."""
