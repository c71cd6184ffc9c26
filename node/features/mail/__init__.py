"""Mails to users: their addresses, the queue and SMTP."""
