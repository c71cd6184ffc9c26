"""A weekly mail with what is new, for members who ask for it."""
