"""What operators see and change: status, metrics, members, the layout and dead letters."""
