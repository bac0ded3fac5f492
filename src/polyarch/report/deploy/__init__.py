"""``polyarch export``: files for Docker Compose and Kubernetes.

``plan`` decides what can be exported and what it needs.  ``architectures`` writes the files for a system of
nodes, and ``services`` those for a user's own.  Both build their Kubernetes objects with ``kubernetes``.
``own_plan`` writes the winner of ``choose`` for a user's own, to which ``plan_data`` gives data of its own.
``in_git`` keeps secrets out of Git.
"""
