"""What systems are for: each file has a job's port, its workload and its correctness model.

A job may have its own figures, such as coverage or lost keys (``Job.measures``, computed by
``Job.figures``), which comparisons show beside the common ones.  ``pay_per_use`` has the figures of
functions that are billed by use."""
