"""Shared albums, to which several people add photos."""
