"""``choose`` for a described application: the simulator confirms the layouts that arithmetic proposes.

``loads`` measures latency, ``losses`` the effects of lost machines, and ``kills`` the work that is lost with
them.  ``search`` finds the size of one architecture, ``reasons`` says why it is not enough, and ``choice``
ranks them all.  ``days`` simulates servers that follow the load, and ``growth`` says when a winner runs out.
"""
