"""Exchanges posts and follows with other servers, by ActivityPub."""
