"""An event keeps at least as many seats as people have."""

import pytest

from node.features.booking.event_commands import ChangeEvent, Seats
from node.social.feature_levels import Level
from tests.node.features.booking.booking_fixture import Box, terms
from tests.node.features.member_groups.groups import new_event
from tests.node.social.social_fixture import refused
from tests.node.web.visitors import Visitor


def test_seats_that_people_have_cannot_be_cut(network, ann, bob):
    box = Box(network, ann)
    box.reserve(bob, 3)

    def cut(count):
        box.run(ChangeEvent(ann, box.id, terms(network.now), Seats(count)))

    refused("conflict", cut, 2)
    cut(3)
    network.level = Level.VERSION_1_3
    cut(1)
    network.level = Level.VERSION_1_4
    cut(1)  # An event that is overbooked already can still be edited.


@pytest.mark.slow
async def test_the_api_and_the_page_give_the_number(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    event = await new_event(ada)
    await ben.call("POST", f"{event}/reservations", json={"count": 3})
    answer = await ada.ask("PATCH", event, json={"seats": 1})
    assert answer.status_code == 409 and answer.json()["detail"].endswith(" 3")
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        page = f"{event.removeprefix('/v1/booking')}/edit"
        assert "reserved or booked: 3." in (await visitor.send(page, page, title="Picnic", seats="1")).text
