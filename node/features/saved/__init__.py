"""Saved posts and their collections."""
