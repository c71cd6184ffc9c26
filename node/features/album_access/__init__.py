"""The rows of albums, and who sees their photos."""
