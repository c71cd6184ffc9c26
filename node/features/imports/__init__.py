"""Imports of archives of this and other networks."""
