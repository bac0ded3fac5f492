"""The one loop that performs all experiments with single requests.

A ``kind`` of experiment does no I/O.  Its next plan often depends on what the last one has shown, so it is
written as generators: they yield ``steps``, which are plain data, and get observations back.  The ``driver``
performs the steps, and keeps what is known in ``notes``.

No kind can clear a request by saying nothing.  The ``ledger`` counts every inquiry as a gap until it has
ended with a judgement of valid observations."""
