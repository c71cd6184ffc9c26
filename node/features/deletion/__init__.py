"""The deletion of an account, step by step in a stored order."""
