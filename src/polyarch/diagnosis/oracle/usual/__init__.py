"""What a system does without faults, as pure functions of observations.

``samples`` says which calls belong to a request.  From these follow its ``costs``, its ``reach`` and the
``spans`` for predictions; ``system`` and ``topology`` put them together.  ``facts`` and ``effects`` describe
the changes of a request, ``sent`` adds the writes that only the wires show, and ``requests`` puts those
together.  The ``background`` belongs to no request."""
