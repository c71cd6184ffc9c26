"""Ticket codes: found again as people type them, and different for each event."""

from node.features.booking.tickets import TicketCodes
from node.runtime.tokens import Signer


def test_a_typed_code_finds_its_reservation():
    codes = TicketCodes(Signer(b"s" * 32), 7)
    code = codes.code(12)
    assert len(code) == 9 and code[4] == "-"
    for typed in (code, code.upper(), f" {code.replace('-', ' ')} ", code.replace("-", "")):
        assert codes.find(range(100), typed) == 12
    assert codes.find(range(12), code) is None
    for wrong in ("", "-", code[:-1], code + "2", "é" * 8):
        assert codes.find(range(100), wrong) is None


def test_codes_belong_to_an_event_and_to_a_cluster():
    made = {TicketCodes(Signer(secret * 32), event).code(12) for secret in (b"s", b"t") for event in (7, 8)}
    assert len(made) == 4
