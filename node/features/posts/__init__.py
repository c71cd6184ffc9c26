"""Posts, drafts, likes and comments."""
