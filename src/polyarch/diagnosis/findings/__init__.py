"""The ``record`` of a diagnosis, and what is done with findings once they are known.

``baseline`` compares them with an earlier record, and ``gate`` decides the exit code.  ``lines`` places them
in the code, ``saved`` keeps one for ``replay``, and ``remedies`` tries changes of configuration."""
