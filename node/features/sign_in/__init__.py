"""Signing in: passwords, sessions, second factors, recovery and API keys."""
