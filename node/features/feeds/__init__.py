"""Feeds, which are merged from the posts of followed accounts and cached, and reels."""
