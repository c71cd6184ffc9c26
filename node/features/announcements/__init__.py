"""Announcements by admins, which stay on top of the feed until they are read."""
