"""The pages of groups, and the lists of their albums, events and posts."""
