"""Booking: events with seats, which people get in the order of their requests or by a draw."""
