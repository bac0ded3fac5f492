"""``break --since``: plays a journey to an old and a new version that share their stores.

A migration cannot be rewound, so ``examination`` uses three copies of the system in turn: the new version
alone (``alone``), the old one with the journey's rows (``upgrade``), and the old one without them
(``rollout``, ``mixes``).  These are pure generators of steps, as the architectures of ``--as`` are, and
``stage`` performs them.  ``references`` says what a mix of the versions owes its users."""
