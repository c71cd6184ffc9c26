"""People who are tagged in photos."""
