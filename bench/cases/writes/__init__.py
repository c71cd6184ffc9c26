"""What a write costs in a cluster, and whether more nodes take more writes."""
