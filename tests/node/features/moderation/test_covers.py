"""`sensitive` covers the photos of a message, and is refused where it could cover nothing."""

import pytest

from tests.node.features.checks.test_site_checks import queue
from tests.node.node_fixture import picture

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


async def test_a_profile_cannot_be_marked(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    refused = await report_and_mark(ada, "user", bob.id)
    assert refused.status_code == 422 and "only posts, comments and messages" in refused.text
