"""Keeps a copy of a site from acting in the name of the original."""
