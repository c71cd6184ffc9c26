"""`sensitive` covers photos wherever they appear, and is refused where it could cover nothing."""

import pytest

from tests.node.features.checks.test_site_checks import queue
from tests.node.features.guests.test_pages import add, shared
from tests.node.features.stories.test_api import post_story
from tests.node.node_fixture import picture
from tests.node.web.visitors import Visitor

MARK = {"actions": ["sensitive"], "reason": "Graphic"}


async def report_and_mark(reporter, kind, subject, **more):
    """Return the response to the decision."""
    await reporter.call(
        "POST", "/v1/reports", json={"kind": kind, "id": subject, "category": "other", **more}
    )
    [case] = await queue(reporter.node)
    answer = await reporter.node.admin.post(f"/v1/admin/cases/{case['case']['id']}/decide", json=MARK)
    await reporter.node.settled()
    return answer


@pytest.mark.slow
async def test_the_photos_of_a_message_are_covered_until_that_is_undone(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await ada.follow(bob)
    photo = await bob.upload(picture())
    sent = await bob.call("POST", f"/v1/users/{ada.id}/messages", json={"media_ids": [photo]})
    conversation = sent["conversation_id"]

    async def covers():
        await node.settled()
        [message] = (await ada.call("GET", f"/v1/conversations/{conversation}/messages"))["messages"]
        status = await ada.call("GET", f"/api/v1/statuses/{sent['id']}")
        return {message["photos"][0].get("sensitive", False), status["sensitive"]}

    assert await covers() == {False}
    decision = (await report_and_mark(ada, "message", sent["id"], conversation_id=conversation)).json()
    assert await covers() == {True}
    assert (await node.admin.post(f"/v1/admin/decisions/{decision['id']}/undo")).is_success
    assert await covers() == {False}


@pytest.mark.slow
async def test_a_profile_cannot_be_marked(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    refused = await report_and_mark(ada, "user", bob.id)
    assert refused.status_code == 422 and "only posts, comments and messages" in refused.text


@pytest.mark.slow
async def test_a_marked_post_covers_its_guests_photos_and_has_no_thumbnail(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    post = await ada.post_photo(caption="With @bob")
    await add(node, await shared(ada, post, may_add=True), picture((5, 5, 5)))
    assert (await report_and_mark(bob, "post", post["id"])).is_success
    [photo] = (await bob.call("GET", f"/v1/posts/{post['id']}/guest-photos"))["photos"]
    page = (await node.http.get(f"/p/{post['id']}")).text
    assert photo["sensitive"] and "<details>" in page.partition('id="added"')[2]
    news = (await bob.call("GET", "/v1/notifications"))["notifications"]
    assert [notice["thumbnail_url"] for notice in news if notice["type"] == "mention"] == [None]


@pytest.mark.slow
async def test_a_marked_story_is_covered(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    story = await post_story(ada)
    assert (await report_and_mark(bob, "post", story["id"])).is_success
    assert (await bob.call("GET", f"/v1/stories/{story['id']}"))["sensitive"]
    async with Visitor(node) as visitor:
        await visitor.sign_in("bob")
        assert 'class="slide sensitive"' in (await visitor.get("/@ada/stories")).text
