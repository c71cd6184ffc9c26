"""Booking on a node: tokens, collecting requests, and what the leader of an event does.

| module | job |
|---|---|
| `place_tokens.py`, `tickets.py` | sign what people bring back |
| `seat_requests.py` | collects requests into commands, and waits for their outcomes |
| `window.py` | lets the leader serve requests in order |
| `due.py` | ends reservations and holds draws at their time |

`node/social/booking/` has the state machine.
"""
