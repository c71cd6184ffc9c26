"""Links for people without an account, and the photos that they add."""
