"""The pages of webhooks, without scripts."""

import re

from tests.node.node_fixture import running
from tests.node.web.visitors import Visitor
from tests.webhook_receiver import WebhookReceiver

PAGE = "/settings/webhooks"


async def test_a_webhook_is_made_tested_paused_and_deleted(tmp_path):
    with WebhookReceiver() as receiver:
        async with running(tmp_path / "node", receiver.allowed) as node, Visitor(node) as ada:
            await ada.sign_up("ada")
            assert PAGE in (await ada.get("/settings")).text
            for fields, text in (
                ({"url": "http://<b>"}, "https://"),
                ({"url": receiver.url, "topic": "none"}, "no such topic"),
            ):
                wrong = await ada.send(PAGE, PAGE, **fields)
                assert wrong.status_code == 422 and text in wrong.text and "<b>" not in wrong.text
            made = await ada.send(PAGE, PAGE, url=receiver.url, types="liked, commented")
            assert made.headers["Cache-Control"] == "no-store"
            receiver.secret = re.search(r'value="(whsec_[^"]+)"', made.text)[1].replace("&#43;", "+")
            [one] = set(re.findall(rf"{PAGE}/\d+", (await ada.get(PAGE)).text))
            assert "has arrived" in (await ada.send(one, one, do="test")).text
            receiver.answer = lambda _: 500
            assert "status 500</code>" in (await ada.send(one, one, do="test")).text
            assert (await ada.send(one, one, do="pause")).status_code == 303
            assert "Resume" in (await ada.get(one)).text
            await ada.send(one, one, do="delete")
            await ada.get(one, 404)
        assert not receiver.problems
