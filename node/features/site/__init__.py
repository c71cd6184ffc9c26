"""The site's settings, texts and logo, and what admins do with accounts."""
