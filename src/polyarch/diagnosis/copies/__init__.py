"""A diagnosis on several private copies of a system, side by side.

The first copy measures latencies alone, and breaks the single calls.  All copies then take ``shares`` of the
experiments on whole parts, and ``merging`` makes one record of theirs."""
