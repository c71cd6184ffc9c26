"""What admins see and decide about other servers."""
