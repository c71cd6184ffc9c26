"""Uses photos of a member's library again: in posts, stories and entries."""
