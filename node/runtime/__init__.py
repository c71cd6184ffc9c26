"""What all features run on: the node, callers, settings, the database, tokens and rate limits."""
