"""Performs experiments on a running system, and judges nothing.

``perform`` turns a plan into an observation, with the ``visits`` of one user and the ``changes`` of all
stores.  ``recovery`` then makes the system work again.  ``learning`` observes undisturbed visits."""
