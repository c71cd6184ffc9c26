"""Everything that is sent to other servers, and what users decide about it."""
