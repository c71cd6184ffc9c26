"""`heliograph booking`: from an event to the door, and mistakes."""

import json

import pytest

from cli.client.api_client import ApiClient
from cli.client.credentials import CredentialStore
from tests.cli.live import Person, running


@pytest.fixture(scope="module")
def ada(tmp_path_factory):
    with running(tmp_path_factory.mktemp("node") / "data") as url:
        yield Person(url, tmp_path_factory.mktemp("ada")).sign_up("ada")


@pytest.mark.slow
def test_an_organiser_sells_seats(ada, tmp_path):
    plan = tmp_path / "plan.json"
    plan.write_text(json.dumps([{"label": "A", "seats": ["1", "2"]}]), "utf-16")  # as PowerShell does
    made = ada.json("booking", "create", "Night \u202ewalk", "--starts", "2100-01-01T18:00", "--plan", plan)
    event = made["id"]
    table = ada.type("booking", "list").stdout
    assert event in table and "2 of 2" in table and "\u202e" not in table
    assert "nobody yet" in ada.type("booking", "bookings", event).stderr
    assert "0 of 2 seats are taken" in ada.type("booking", "verify", event).stderr
    assert "booking is open" in ada.type("booking", "open", event).stderr
    with ApiClient(ada.url, CredentialStore(ada.home)) as api:
        seats = {"count": 1}
        got = api.call("POST", f"/v1/booking/events/{event}/reservations", dict, json=seats)
    ada.type("booking", "bookings", event, "--csv", tmp_path / "guests.csv")
    assert '"ada"' in (tmp_path / "guests.csv").read_text()
    ada.type("booking", "take-back", event, got["id"])
    assert "nobody yet" in ada.type("booking", "bookings", event).stderr
    ada.type("booking", "cancel", event, "--message", "Rain", "--yes")
    assert (
        "there is no event" in ada.type("booking", "bookings", event, "--csv", tmp_path / "x", code=3).stderr
    )


def test_an_end_is_set_moved_and_removed(ada):
    times = ("--starts", "2100-01-01T18:00Z", "--ends", "2100-01-01T20:00Z")
    move = ("booking", "move", ada.json("booking", "create", "Walk", *times, "--seats", 2)["id"])
    assert ada.json(*move, "--starts", "2100-01-05T10:00Z")["ends_at"].startswith("2100-01-05T12:00")
    assert ada.json(*move, "--ends", "2100-01-06T10:00Z")["ends_at"].startswith("2100-01-06T10:00")
    assert "has no end" in ada.type(*move, "--no-end", "--place", "Pier").stderr


@pytest.mark.slow
def test_mistakes_of_organisers_are_explained(ada):
    new = ("create", "Walk", "--starts")
    for words, code, said in (
        ((*new, "soon", "--seats", 2), 2, "is not a time"),
        ((*new, "2100-01-01"), 2, "--seats or --plan"),
        (("move", "7"), 2, "use --starts"),
        (("move", "7", "--ends", "2100-01-01", "--no-end"), 2, "either --ends or --no-end"),
        (("verify", "7"), 3, "there is no event 7"),
        (("bookings", "x"), 2, "is not the id of an event"),
        (("check-in", "7", "abcd-efgh"), 3, "there is no event 7"),
    ):
        assert said in ada.type("booking", *words, code=code).stderr
