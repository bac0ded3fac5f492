"""Experiments on a user's own system.

``diagnose`` breaks one part after another.  ``costs`` reads the cost of a request from the traffic between
services, ``consequences`` finds lost work and changed answers, and ``calibrate`` learns a model for the
simulator.

The model says what each kind of request makes the services do, and nodes replace the programs
(``own_systems/model.py``)."""
