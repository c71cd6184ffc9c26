"""Checks before something is published: forbidden pictures and words, limits for new accounts, a
classifier."""
