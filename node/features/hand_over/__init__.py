"""Hands albums and events over to another member, and lets the leaders of groups take them over."""
