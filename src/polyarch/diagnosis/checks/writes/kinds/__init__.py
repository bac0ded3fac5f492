"""The kinds of experiment with single requests.  Each file has one ``KIND``, which the loop finds."""
