"""The questions about a journey: what faults and races do to its ``writes``, whether it works in other
``architectures``, and whether it survives ``upgrades``.  Their experiments are generators without any I/O."""
