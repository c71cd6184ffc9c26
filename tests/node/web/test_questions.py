"""Buttons that do lasting harm stand behind a question that names what will go, also without scripts."""

import html
import re

import pytest

from tests.node.features.albums.test_uploads import new_album
from tests.node.features.contests.clubs import enter, mark, new_contest
from tests.node.features.member_groups.groups import new_event, new_group, page_of
from tests.node.node_fixture import PASSWORD
from tests.node.web.visitors import Visitor

QUESTION = re.compile(r'<details class="question">.*?</details>', re.DOTALL)


def questions(page):
    """Return the texts of a page's questions. No button that harms may stand outside of them."""
    outside = QUESTION.sub("", page.text)
    assert not re.findall(r'<button[^>]*(?:danger|value="(?:clear|leave|publish|delete)")[^>]*>', outside)
    return html.unescape(re.sub("<[^>]+>", " ", " ".join(QUESTION.findall(page.text))))


@pytest.mark.slow
async def test_a_chat_asks_before_it_loses_messages_or_members(node):
    async with Visitor(node) as ada, Visitor(node) as bob:
        await ada.sign_up("ada")
        await bob.sign_up("bob", display_name="Bob O'Hara")
        chat = (await ada.send("/messages/new", "/messages/new", people="@bob", name="Q&A")).headers[
            "location"
        ]
        await node.settled()
        asked = questions(page := await ada.get(chat))
        assert all(
            text in asked for text in ("whole conversation “Q&A”", "Leave “Q&A”?", "Remove “Bob O'Hara”?")
        )
        assert "Decline the conversation “Q&A”?" in questions(await bob.get(chat))
        user = re.search(r'name="user" value="(\d+)"', page.text)[1]
        assert (await ada.send(chat, chat, do="remove", user=user)).headers["location"] == chat
        await bob.get(chat, 404)


@pytest.mark.slow
async def test_pages_name_what_will_go(node):
    user, bob = await node.sign_up("ada"), await node.sign_up("bob")
    group, event = await new_group(node, user, bob), await new_event(user)
    await bob.call("POST", f"{event}/reservations", json={"count": 1})
    await user.call("POST", "/v1/guest-links", json={"album_id": (await new_album(user)).rpartition("/")[2]})
    await node.settled()
    async with Visitor(node) as ada:
        await ada.sign_in("ada", PASSWORD)
        await ada.send("/settings/security", "/settings/security/keys", name="Laptop")
        for path, text in {
            f"/groups/{group.id}/members": "Remove “bob”?",
            f"/groups/{group.id}/edit": "Delete “",
            "/settings/links": "Revoke this guest link?",
            "/settings/security": "Remove “Laptop”?",
        }.items():
            assert text in questions(await ada.get(path))
        manage = await ada.get(f"/events/{event.rpartition('/')[2]}/manage")
        assert "Take back 1 seat from bob?" in QUESTION.search(manage.text)[0]


@pytest.mark.slow
async def test_results_are_published_after_a_question_and_a_deleted_winner_stays_first(node):
    ada, bob, cat = [await node.sign_up(name) for name in ("ada", "bob", "cat")]
    contest = await new_contest(ada)
    entries = [(await enter(user, contest, title))["id"] for user, title in ((bob, "Dawn"), (cat, "Dusk"))]
    await ada.call("POST", f"{contest}/judges", json={"name": "Jo"})
    await ada.call("POST", f"{contest}/close")
    asked = questions(await page_of(ada, f"{contest[3:]}/preview"))
    assert "Publish the results of “Water”?" in asked and "2 entries lack a mark" in asked
    assert "Remove “Jo”?" in questions(await page_of(ada, f"{contest[3:]}/manage"))

    await mark(ada, contest, dict(zip(entries, (10, 5), strict=True)))
    await ada.call("POST", f"{contest}/publish")
    await node.admin.post(f"/v1/admin/accounts/{bob.id}/delete")
    await node.settled()
    results = (await page_of(ada, contest[3:])).text
    assert "contest-winner" not in results
    assert re.search("Deleted photo.*First place.*Former member.*Dusk.*Second place", results, re.DOTALL)
