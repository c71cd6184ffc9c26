"""`heliograph webhook`, with a node in a process of its own."""

import pytest

from tests.cli.live import Person, running
from tests.webhook_receiver import WebhookReceiver


@pytest.mark.slow
def test_a_webhook_is_made_and_tested(tmp_path):
    with WebhookReceiver() as receiver, running(tmp_path / "data", receiver.allowed) as url:
        ada = Person(url, tmp_path / "ada").sign_up("ada")
        receiver.secret = ada.type("webhook", "create", receiver.url, "--type", "liked").stdout.strip()
        [made] = ada.json("webhook", "list")
        ada.type("webhook", "test", made["id"])
        receiver.answer = lambda _: 500
        assert "status 500" in ada.type("webhook", "test", made["id"], code=1).stderr
        assert receiver.url in ada.type("webhook", "show", made["id"]).stdout
    assert [one["type"] for one in receiver.messages] == ["test"] and not receiver.problems
