"""Background jobs that act towards other servers."""
