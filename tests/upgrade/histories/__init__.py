"""Recorded logs that guard the apply functions of released versions. `record` says how to add some."""
