"""Laws: published numbers and exact values that the architectures must reproduce, one file a family.

Discovered, never listed: every ``Law`` in a module of this package.  A module's ``ABSENT`` says which it does
not have, and why.

A law (``engine``) declares what a paper or a formula predicts, the tolerance, and the measurement, which
is usually a run or an experiment of ``simulations``.  Its figures are means over several seeds; an exact
value must hold for every seed.  A parameter is free if a formula gives the expected value for any setting;
the others take only the published values.  ``measured`` stores each measurement under a hash of the code
that it depends on, so a change to Pastry repeats only Pastry's laws."""
