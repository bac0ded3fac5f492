"""Runs an old version of a project beside the present one.

``older`` finds the old version's files, from Git (``revisions``) or in a folder.  ``covers`` mounts them in
place of the new ones, ``merging`` makes one system of both, and ``sameness`` says when the old programs may
really be the new ones.  ``migration`` reads that setting."""
