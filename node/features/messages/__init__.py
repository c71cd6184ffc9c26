"""Private conversations between two people, and in groups."""
