"""Photo contests: entries, anonymous judging, results and league tables."""
