"""What other servers send and get."""
