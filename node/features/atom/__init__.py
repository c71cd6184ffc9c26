"""Atom feeds of public profiles and hashtags."""
