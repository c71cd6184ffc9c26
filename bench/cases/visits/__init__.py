"""First visits: pages that each member opens once."""
