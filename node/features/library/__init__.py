"""Lists all photos and videos of a member, finds them, and changes many at once."""
