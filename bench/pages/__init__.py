"""Writes the figures of the docs from the published results."""
