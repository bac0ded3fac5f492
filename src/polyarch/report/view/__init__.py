"""Pages of recordings, and recordings for other tools.

``telling`` describes a recording in sentences, with the help of ``blame``, ``reactions`` and ``structure``.
``moment`` chooses the time to show first.
``page`` makes its page, whose script is built from ``web/`` in the repository.  With ``--view``, ``live``
serves that page during the run, writes its ``headline``, and keeps its ``past``.  ``docs/learn/view.md``
shows both."""
