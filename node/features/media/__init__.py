"""Uploads of photos and videos, the jobs that process them, and serving their files."""
