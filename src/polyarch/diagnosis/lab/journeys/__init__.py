"""Records a journey, and sends its requests again, each in the state in which it was made.

``watching`` marks the stores before each request that is ``shown``, whether people send it or ``playing``
does.  ``selection`` takes one write of each kind, and ``safety`` keeps back those that reach beyond the run.
``rewinding`` puts the stores back before each experiment, ``controls`` decides whether that can be trusted,
and ``health`` keeps the requests working.  ``links`` tells what people can still ask for after a fault.
A ``mirror`` repeats the journey in a further copy."""
