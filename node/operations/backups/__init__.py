"""Encrypted backups, and restoring a node or its photos from them."""
