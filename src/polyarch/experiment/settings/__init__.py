"""What users may ask for, with the same names, defaults and checks on the command line and in Python.

``options`` checks values, ``paths`` files, and ``resolve`` turns names into architectures, jobs and settings.
"""
