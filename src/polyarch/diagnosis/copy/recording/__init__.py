"""Records a journey.

The ``recorder`` takes a snapshot before each request, whether people send it, ``playing`` does, or the
explorer.  ``background`` then tells the requests' work from that of timers, ``selection`` takes one write of
each kind, and ``safety`` keeps back those that reach beyond the run.  A ``mirror`` repeats the journey in a
further copy."""
