"""Signing up: invitations, applications and imported lists of people."""
