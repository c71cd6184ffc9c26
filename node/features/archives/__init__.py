"""Archives of accounts, and downloads of posts and profiles, as ZIP files."""
