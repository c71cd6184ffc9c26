"""Tests that take their pages from the app, so that they cover new ones."""
