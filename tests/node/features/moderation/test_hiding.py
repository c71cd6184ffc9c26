"""Albums, events and profiles that moderators hide or remove come back whole, as posts do."""

import pytest

from cluster.members import meta_rows
from node.features.accounts.commands import UpdateProfile
from node.features.album_access.rows import count_waiting
from node.features.booking.event_commands import EndEvent
from node.features.booking.rows import may_book
from node.features.deletion.commands import DeleteAccount
from node.features.moderation.decision_commands import Appeal, Decide, DeleteRemoved, UndoDecision
from node.features.moderation.decision_messages import Decision, Item
from node.features.posts.album_reads import viewers_in_albums
from node.social import media, trash_rows
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.visibility import GUESTS
from tests.node.features.albums.test_pages import news as news_on
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.booking.booking_fixture import HOUR_MS, Box
from tests.node.features.guests.test_albums import link_to
from tests.node.features.hand_over.test_commands import School, event_row, news
from tests.node.features.member_groups.groups import new_event, page_of
from tests.node.features.trash.test_commands import trash
from tests.node.node_fixture import running
from tests.node.social.moderation_fixture import APPEAL_MS, MODERATOR
from tests.node.social.social_fixture import refused, rows_with


def decide(network, user, action, kind, item_id):
    decision = Decision((action,), (Item(kind, item_id),), "Spam", MODERATOR, 0, APPEAL_MS)
    decided = network.run(user, Decide(user, decision, True))
    network.settle()
    return decided[0]


def undo(network, user, decision):
    network.run(user, UndoDecision(user, decision, MODERATOR, True))
    network.settle()


def grant(network, user, decision):
    network.run(user, Appeal(user, decision, "It is art"))
    decide(network, user, "restore", "decision", decision)


def end_appeals(network, user):
    network.now += APPEAL_MS + 1
    network.run(user, DeleteRemoved())
    network.settle()


@pytest.mark.parametrize("was_handed_over", [False, True])
@pytest.mark.parametrize("revert", [undo, grant])
@pytest.mark.parametrize("action", ["hide", "remove"])
def test_an_album_comes_back_with_its_links_and_waiting_photos(network, action, revert, was_handed_over):
    school = School(network)
    school.send(school.teacher)
    if was_handed_over:
        school.hand_over(school.heir)
    owner, row = school.row.owner, school.row
    before = school.seen(school.pupil), school.seen(GUESTS, school.link)
    decision = decide(network, owner, action, "album", school.id)
    assert (school.seen(school.pupil), school.seen(GUESTS, school.link)) == (None, None)
    assert (school.seen(owner) is not None) == (action == "hide")
    refused("link_ended", school.send, school.id if was_handed_over else owner)
    revert(network, owner, decision)
    end_appeals(network, owner)
    assert (school.seen(school.pupil), school.seen(GUESTS, school.link)) == before
    assert school.row == row and count_waiting(network.rows, school.id) == 1


@pytest.mark.parametrize("order", [1, -1])
def test_decisions_about_an_album_are_undone_in_any_order(network, order):
    school = School(network)
    decisions = [decide(network, school.teacher, action, "album", school.id) for action in ("remove", "hide")]
    states = [school.row.hidden]
    for decision in decisions[::order]:
        undo(network, school.teacher, decision)
        states.append(school.row.hidden)
    assert states == ["removed", "moderation" if order == 1 else "removed", ""]


@pytest.mark.parametrize("action", ["hide", "remove"])
def test_only_what_was_removed_is_deleted_after_the_time_for_an_appeal(network, action):
    school = School(network)
    box = Box(network, school.teacher)
    for kind, item_id in (("album", school.id), ("event", box.id)):
        decide(network, school.teacher, action, kind, item_id)
    assert school.row and event_row(network, box)
    end_appeals(network, school.teacher)
    assert (school.row is None) == (event_row(network, box) is None) == (action == "remove")
    school.run(school.teacher, DeleteAccount(school.teacher))
    assert school.row is None and network.dead_letters() == 0


def test_an_album_that_was_removed_in_the_trash_goes_with_its_account(network):
    school = School(network)
    trash(network, school.teacher, school.id)
    decide(network, school.teacher, "remove", "album", school.id)
    school.run(school.teacher, DeleteAccount(school.teacher))
    assert not rows_with(network.rows, school.id)


@pytest.mark.parametrize("action", ["hide", "remove"])
def test_an_event_comes_back_with_its_reservations_and_its_waiting_list(network, action):
    school = School(network)
    teacher, holder, leaver, waiter = school.teacher, school.pupil, school.heir, school.stranger
    box = Box(network, teacher, seats=2)
    for user in (holder, leaver, waiter):
        box.reserve(user, waits=True)
    decision = decide(network, teacher, action, "event", box.id)
    sees = [may_book(network.rows, event_row(network, box), user) for user in (teacher, holder)]
    assert sees == [action == "hide", False] and "event_hidden" in news(network, holder)
    if action == "remove":
        refused("not_found", box.run, EndEvent(teacher, box.id))
    school.run(leaver, DeleteAccount(leaver))
    network.now += 3 * HOUR_MS
    box.expire()
    assert box.attendee(waiter).line and box.attendee(holder).seats == 1
    network.now += 2 * HOUR_MS - 1000
    undo(network, teacher, decision)
    network.now += HOUR_MS
    box.expire()
    assert [box.attendee(user).seats for user in (holder, waiter)] == [1, 1]
    assert "event_restored" in news(network, holder)
    box.check()


@pytest.mark.parametrize("action", ["hide", "remove"])
def test_a_profile_comes_back_with_its_picture(network, ann, action):
    picture = network.ready_medium(ann)
    network.run(ann, UpdateProfile(ann, bio="Hello", avatar_media=picture))
    before = USERS.get(network.rows, UserKey(ann))
    decision = decide(network, ann, action, "user", ann)
    assert USERS.get(network.rows, UserKey(ann)).avatar is None
    assert not any(media.blob_visibility(media.get(network.rows, ann, picture)).values())
    undo(network, ann, decision)
    assert USERS.get(network.rows, UserKey(ann)) == before
    decide(network, ann, action, "user", ann)
    end_appeals(network, ann)
    assert (media.get(network.rows, ann, picture) is None) == (action == "remove")
    network.check()


def test_a_picture_that_was_replaced_while_the_profile_was_hidden_goes_into_the_trash(network, ann):
    first, second = network.ready_medium(ann), network.ready_medium(ann)
    network.run(ann, UpdateProfile(ann, bio="Hello", avatar_media=first))
    decision = decide(network, ann, "hide", "user", ann)
    network.run(ann, UpdateProfile(ann, avatar_media=second))
    undo(network, ann, decision)
    assert USERS.get(network.rows, UserKey(ann)).avatar.media == second
    assert media.get(network.rows, ann, first) and trash_rows.total_of(network.rows, ann).posts == 1
    network.check()


# --- on a node -------------------------------------------------------------------------------------------
async def decide_on(node, action, kind, path):
    body = {"kind": kind, "id": path.rpartition("/")[2], "actions": [action], "reason": "Spam"}
    return await node.admin.post("/v1/admin/decisions", json=body)


@pytest.mark.slow
@pytest.mark.parametrize("action", ["hide", "remove"])
async def test_no_page_shows_them_until_the_decisions_are_undone(node, action):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    top = await new_album(ada)
    await new_album(ada, parent_id=top.rpartition("/")[2])
    album = await new_album(ada, title="Marked", parent_id=top.rpartition("/")[2])
    event = await new_event(ada, title="Marked")
    photo, link = await send(ada, album, 1), await link_to(ada, album)
    await ben.call("POST", f"{event}/reservations", json={"count": 1})
    own = [album.removeprefix("/v1"), event.removeprefix("/v1/booking")]
    lists = [top.removeprefix("/v1"), "/events", "/v1/booking/events", f"/v1/users/{ada.id}/albums"]

    async def showing(user):
        await node.settled()
        return [path for path in (*own, *lists) if "Marked" in (await page_of(user, path)).text]

    async def statuses():
        answers = [await ben.ask("GET", path) for path in (album, event, f"/v1/posts/{photo['post_id']}")]
        return {answer.status_code for answer in (*answers, await node.http.get(link))}

    before = await showing(ben)
    assert before == [*own, *lists] and await statuses() == {200}
    items = ("album", album), ("event", event)
    decisions = [(await decide_on(node, action, *item)).json() for item in items]
    assert await showing(ben) == [] and await statuses() <= {404, 410}
    assert "event_hidden" in await news_on(ben)
    if action == "hide":
        assert all(["moderators have hidden" in (await page_of(ada, path)).text for path in own])
    else:
        assert await showing(ada) == []
    for decision in decisions:
        assert (await node.admin.post(f"/v1/admin/decisions/{decision['id']}/undo")).is_success
    assert await showing(ben) == before and await statuses() == {200}


@pytest.mark.slow
async def test_hiding_is_refused_during_an_upgrade_because_it_would_delete(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 13)
    async with running(tmp_path / "node") as node:
        album = await new_album(await node.sign_up("ada"))
        assert (await decide_on(node, "hide", "album", album)).status_code == 409
        assert (await decide_on(node, "delete", "album", album)).is_success


def test_the_owner_of_a_hidden_album_learns_that_nobody_sees_its_photos(network):
    school = School(network)
    post = school.own[0]

    def viewers():
        [entry] = viewers_in_albums(network.rows, post, network.row(post), network.now)
        return entry.who

    assert viewers() == "group"
    decide(network, school.teacher, "hide", "album", school.id)
    assert viewers() == "nobody"
