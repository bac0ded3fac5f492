"""Pure functions that judge observations.  They import no sandbox and no clock.

``work`` judges one request, ``races`` two, and ``totals`` a whole load.  ``accounting`` names the writes that
none of them can see, and ``wording`` describes changes.  A name may withhold a verdict, but never clears one.
``consequences`` and ``cards`` say what follows from the outage of a whole part."""
