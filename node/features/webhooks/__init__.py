"""Webhooks, which send the records of a topic to addresses that users have registered."""
