"""Test hosts with their own addresses, in network namespaces. These proofs need root."""
