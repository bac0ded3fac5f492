"""What a user's system costs, and how much it can take.

``limits`` saturates it, and ``measuring`` prices the requests of a journey for ``choose``, with ``warming``,
``locks``, ``run_queue`` and ``costs``.  ``calibrate`` checks a model for the simulator, and ``setups`` checks
that a changed setup still works."""
