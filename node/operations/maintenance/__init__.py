"""Checks and repairs of the data on disk, at the start and while a node runs."""
