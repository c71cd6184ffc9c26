"""The draw: everybody gets a place by lot, and anybody can check it, also with the example of the docs."""

import re
from hashlib import sha256
from pathlib import Path

import pytest

from node.features.booking.draw_commands import HoldDraw, draw_rank, drawn_entries
from node.features.booking.rows import WAITING_LIST
from tests.node.features.booking.booking_fixture import HOUR_MS, SECRET, Box
from tests.node.social.social_fixture import refused

DOCS = Path(__file__).parents[4] / "docs/developers/booking.md"


@pytest.mark.slow
def test_seats_are_drawn_and_the_rest_waits_in_order(network, ann):
    people = [network.sign_up(f"guest{number}") for number in range(900)]
    box = Box(network, ann, seats=20, sale="draw", opens_ms=network.now + HOUR_MS)
    for at in range(0, len(people), 300):
        box.ask(*[box.request(user, 1 + user % 2) for user in people[at : at + 300]])
        while box.give():
            pass
    assert box.sale.entered == 900 and box.sale.used == 0
    network.now += HOUR_MS
    refused("conflict", lambda: box.run(HoldDraw(box.id, b"another")))
    late = box.request(ann)
    box.ask(late)
    assert box.give() == []  # until the draw was held
    box.run(HoldDraw(box.id, SECRET))
    network.settle()
    order = sorted(people, key=lambda user: draw_rank(SECRET, user % 2**63))
    assert box.sale.used == 20 and box.attendee(order[0]).seats
    first_waiting = next(i for i, user in enumerate(order) if not box.attendee(user).seats)
    assert first_waiting >= 9
    assert len(list(WAITING_LIST.scan(network.rows, box.id))) + box.sale.next_booking - 1 == 900
    assert box.give()[-1].what == "sold_out"
    box.check()


def test_the_example_in_the_docs_finds_the_order(network, ann, bob, cat):
    box = Box(network, ann, seats=1, sale="draw", opens_ms=network.now + HOUR_MS)
    box.ask(*[box.request(user) for user in (ann, bob, cat)])
    box.give()
    network.now += HOUR_MS
    box.run(HoldDraw(box.id, SECRET))
    network.settle()
    published = {
        "secret_hash": sha256(SECRET).hexdigest(),
        "secret": SECRET.hex(),
        "entries": [entry.hex() for entry in drawn_entries(network.rows, box.id)],
    }
    (example,) = re.findall(r"```python\n(.*?sha256.*?)```", DOCS.read_text(), re.DOTALL)
    found = {"draw": published}
    exec(example, found)
    winner = next(user for user in (ann, bob, cat) if box.attendee(user).seats)
    assert found["order"][0] == f"{winner:016x}"
