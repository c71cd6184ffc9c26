"""Fetches, decodes and caches the photos and videos of other servers."""
