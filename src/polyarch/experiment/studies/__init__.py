"""Experiments of several trials: comparisons, sweeps, scaling, placement, transparency and calibration.

``plans`` makes their settings.  ``saturation`` finds the maximum throughput, and ``outage`` what a broken
part costs.  Uncertainty comes from rounds with seeds of their own, by Student's t.
"""
