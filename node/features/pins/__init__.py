"""Posts that are pinned to the top of a profile."""
