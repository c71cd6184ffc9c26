"""Everything that is sent to other servers."""
