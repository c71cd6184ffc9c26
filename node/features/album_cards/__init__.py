"""Shows the new uploads of albums in feeds, as one card per album and day."""
