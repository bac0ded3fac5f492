"""Turns what a user has shown once into a journey.

``relay`` records ``exchanges``.  ``slots`` finds the values in their requests, and ``links`` the earlier
answers that held them.  ``journey`` leaves out what is needless, and ``steps`` and ``text`` write the rest
down.  ``privacy`` decides which values are secret.  None of them
knows any framework or application."""
