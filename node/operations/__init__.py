"""What keeps a node and its cluster running: backups, maintenance, reader processes and administration."""
