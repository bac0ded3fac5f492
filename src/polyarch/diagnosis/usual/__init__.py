"""What a system does without faults.  ``facts`` and ``effects`` describe the changes of a request, ``sent``
adds the writes that only the wires show, and ``requests`` learns all that from observations."""
