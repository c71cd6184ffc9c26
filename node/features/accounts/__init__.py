"""Accounts: profiles, the directory, and the rows for signing in."""
