"""The comparisons behind ``polyarch answer`` and ``polyarch claims``.

``answers`` says which comparisons answer each architecture's question.  ``claims`` lists what is commonly
taught, ``measure`` runs and stores the comparisons, and ``rulings`` decides from them whether a claim holds.
"""
