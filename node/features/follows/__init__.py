"""Follows, follow requests, close friends and mutes."""
