"""Measures the cost of a write in a cluster, and whether more nodes take more writes."""
