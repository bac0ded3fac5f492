"""Reads what a running system does: the calls on its wires, the changes in its stores, and its logs.

The ``observer`` joins them into an observation."""
