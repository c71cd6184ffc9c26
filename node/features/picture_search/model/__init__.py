"""Installs and runs the model that turns photos and queries into vectors."""
