"""The states of an HTTP/2 stream (RFC 9113 §5.1), and the events that change them, as a table. Pure.

                         before 100 Continue    the request arrives    the request has ended
    the response is open      EXPECTING ─────────────► OPEN ──────────────► RECEIVED
                                  ▼                      ▼                      ▼
    the response has ended     DECLINED ───────────► ANSWERED ─────────────► CLOSED

Trailers without data skip the middle column, and each state before CLOSED can also lead to RESET. `Frames`
causes no event that the table does not list for a state, whatever the client sends.
"""

from enum import IntEnum, auto
from typing import Final


# Every request looks these up, and a plain `Enum` computes its hash in Python.
class State(IntEnum):
    EXPECTING = auto()  # the client waits for 100 Continue before it sends the body
    OPEN = auto()
    RECEIVED = auto()  # "half-closed (remote)"
    DECLINED = auto()  # the response came in place of 100 Continue, so the body may never come
    ANSWERED = auto()  # "half-closed (local)"; the rest of the body is dropped
    CLOSED = auto()
    RESET = auto()  # closed early, by either side


class Event(IntEnum):
    BODY_BEGINS = auto()  # the handler requests it, or the client sends it without waiting
    REQUEST_ENDS = auto()
    RESPONSE_ENDS = auto()
    RESET = auto()


NEXT: Final = {
    (State.EXPECTING, Event.BODY_BEGINS): State.OPEN,
    (State.EXPECTING, Event.REQUEST_ENDS): State.RECEIVED,
    (State.EXPECTING, Event.RESPONSE_ENDS): State.DECLINED,
    (State.EXPECTING, Event.RESET): State.RESET,
    (State.OPEN, Event.REQUEST_ENDS): State.RECEIVED,
    (State.OPEN, Event.RESPONSE_ENDS): State.ANSWERED,
    (State.OPEN, Event.RESET): State.RESET,
    (State.RECEIVED, Event.RESPONSE_ENDS): State.CLOSED,
    (State.RECEIVED, Event.RESET): State.RESET,
    (State.DECLINED, Event.BODY_BEGINS): State.ANSWERED,
    (State.DECLINED, Event.REQUEST_ENDS): State.CLOSED,
    (State.DECLINED, Event.RESET): State.RESET,
    (State.ANSWERED, Event.REQUEST_ENDS): State.CLOSED,
    (State.ANSWERED, Event.RESET): State.RESET,
}
# The states in which the server may still receive, and those in which it may still send.
RECEIVING: Final = frozenset({State.EXPECTING, State.OPEN, State.DECLINED, State.ANSWERED})
SENDING: Final = frozenset({State.EXPECTING, State.OPEN, State.RECEIVED})
