"""Videos: inspecting, repackaging and encoding them, and their playlists and captions."""
