"""Topics: an event log for developers, whose partitions are called logs in the code."""
