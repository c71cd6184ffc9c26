"""Likes and edits of comments, and what authors let others do with a post."""
