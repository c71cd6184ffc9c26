"""The routes and pages that combine several features: the feed, a profile and a post."""
