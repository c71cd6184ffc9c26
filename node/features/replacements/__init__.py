"""Replaces the file of a photo with a new edit."""
