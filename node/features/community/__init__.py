"""The posts of the whole site, and those of one place."""
