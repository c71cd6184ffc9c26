"""The limits on what an account may store."""
