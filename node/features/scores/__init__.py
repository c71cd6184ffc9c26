"""The live page, which shows the scores of matches in a topic as they change."""
