"""Built-in topics with what happens in the network."""
