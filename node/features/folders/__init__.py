"""Imports trees of folders as albums in albums."""
