"""Stories, which others see for 24 hours, and highlights, which keep them on a profile."""
