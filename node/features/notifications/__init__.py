"""Notifications: their list, and push messages to devices while the web app is closed."""
