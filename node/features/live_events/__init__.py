"""Live events: what happens on any node reaches the clients that have `GET /v1/events` open on this one."""
