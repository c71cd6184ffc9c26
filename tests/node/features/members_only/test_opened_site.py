"""What was written for "All members" keeps that audience when an admin opens the site."""

import pytest

from cluster.members import meta_rows
from node.features.accounts import members_only_commands
from node.features.accounts.commands import SignedUp, SignUp
from node.features.accounts.members_only_commands import SetMembersOnly, members_only_of
from node.features.contests import handover_commands
from node.features.contests.handover_commands import LiftRestrictions
from node.features.contests.season_commands import ChangeSeason
from node.features.contests.seasons_api import SEASONS_API
from node.social.closed_site import (
    FIRST_WRITES,
    FirstWriteKey,
    KeepForMembers,
    KeepSeasonsForMembers,
    NoteFirstWrite,
)
from node.social.feature_levels import Level
from node.social.visibility import NOBODY
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.answers import problem
from tests.node.features.contests.clubs import enter, in_days, new_contest
from tests.node.features.contests.machine import Show
from tests.node.features.contests.test_leaving import delete, name, sees
from tests.node.features.federation.peers import actor_of, federating
from tests.node.features.federation.test_delivery import followed
from tests.node.features.member_groups.groups import new_group
from tests.node.features.members_only.test_hidden import comment, open_album, upload
from tests.node.node_fixture import running
from tests.node.web.visitors import Visitor

ME = "/v1/users/me"


async def set_readers(node, readers):
    assert (await node.admin.post("/v1/admin/site", json={"readers": readers})).is_success
    await node.settled()


def keep(network, user, closed_ms):
    after = network.run(user, KeepForMembers(closed_ms), int)
    while after:
        after = network.run(user, KeepForMembers(closed_ms, after), int)


def test_only_accounts_that_wrote_are_kept_and_a_lock_stays(network, ann, bob):
    later_ms = 1 << 50
    network.run(ann, NoteFirstWrite(ann))
    for user in (ann, bob):
        keep(network, user, later_ms)
    assert [members_only_of(network.rows, user) for user in (ann, bob)] == ["kept", ""]
    assert not FIRST_WRITES.has(network.rows, FirstWriteKey(ann))
    network.run(ann, SetMembersOnly(ann, "lock"))
    keep(network, ann, 0)
    assert members_only_of(network.rows, ann) == "locked"


def test_all_accounts_are_kept_if_an_earlier_version_closed_the_site(network, ann, monkeypatch):
    monkeypatch.setattr(members_only_commands, "STEP_ACCOUNTS", 2)
    users = [network.run(ann, SignUp(f"user{n}", "", "hash", b"", 0), SignedUp).user for n in range(4)]
    keep(network, ann, 0)
    assert {members_only_of(network.rows, user) for user in (ann, *users)} == {"kept"}


@pytest.mark.slow
async def test_visitors_see_only_what_its_authors_have_shown_them(node):
    ada, idle = await node.sign_up("ada"), await node.sign_up("idle")
    public = await idle.post_photo()
    await set_readers(node, "members")
    ben, silent = await node.sign_up("ben"), await node.sign_up("silent")
    post, album = await ada.post_photo(), await open_album(ada, "Xylophone")
    await upload(ada, album)
    for commented in (post, public):
        await comment(ben, commented["id"], "among us")
    assert not (await ada.call("GET", ME))["members_only"]

    await set_readers(node, "everyone")
    of_ada = (f"/v1/posts/{post['id']}", f"/p/{post['id']}", f"/v1/albums/{album}", f"/v1/users/{ada.id}")
    for path in (*of_ada, f"/v1/users/{ben.id}", f"/v1/users/{silent.id}"):
        assert (await node.http.get(path)).status_code != 200, path
    assert "Xylophone" not in (await node.http.get("/v1/search?q=xylophone")).text
    assert (await node.http.get(f"/v1/posts/{public['id']}/comments")).json()["comments"] == []
    assert "among us" in (await idle.ask("GET", f"/v1/posts/{post['id']}/comments")).text
    assert "site_opened" in (await ada.ask("GET", "/v1/notifications")).text
    newcomer = await node.sign_up("newcomer")
    assert (await node.http.get(f"/v1/users/{newcomer.id}")).status_code == 200

    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        assert "stays for members only" in (await browser.get("/notifications")).text
        assert "used to be for members only" in (await browser.get("/settings/privacy")).text
        await browser.send("/settings/privacy", "/settings/members-only", do="clear")
    await node.settled()
    for path in of_ada:
        assert (await node.http.get(path)).status_code == 200, path
    assert (await node.http.get(f"/v1/posts/{post['id']}/comments")).json()["comments"] == []


@pytest.mark.slow
async def test_followers_on_other_servers_stay_and_nobody_else_gets_the_posts(tmp_path):
    async with federating(tmp_path, peers=2) as (node, peer, other):
        ada, sam = await followed(node, peer)
        await set_readers(node, "members")
        await ada.post_photo()
        earlier = (await peer.received("Create"))["object"]
        await set_readers(node, "everyone")
        assert (await other.actor("eve").get(node, earlier["id"])).status_code == 404
        assert (await sam.get(node, actor_of(node, ada))).json()["manuallyApprovesFollowers"]
        post = await ada.post_photo()
        later = (await peer.received("Create", 2))["object"]
        assert later["to"] == earlier["to"] and "Public" not in str(later["to"] + later["cc"])
        assert (await node.http.get(later["attachment"][0]["url"])).status_code == 200
        await comment(ada, post["id"], "for my followers")
        assert (await peer.received("Create", 3))["object"]["to"] == earlier["to"]
        await ada.call("PATCH", ME, json={"members_only": False})
        await node.settled()
        assert (await other.actor("eve").get(node, earlier["id"])).status_code == 200
        assert not peer.activities("Delete") and not peer.activities("Reject")


@pytest.mark.slow
async def test_a_site_that_was_closed_before_the_upgrade_opens_only_after_it(tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(meta_rows, "supported_level", lambda _: Level.VERSION_1_3)
        async with running(tmp_path / "node") as node:
            ada = await node.sign_up("ada")
            await set_readers(node, "members")
            post = await ada.post_photo()
            problem(await node.admin.post("/v1/admin/site", json={"readers": "everyone"}), 409, "conflict")
    async with running(tmp_path / "node") as node:
        await set_readers(node, "everyone")
        assert (await node.http.get(f"/v1/posts/{post['id']}")).status_code == 404


def test_seasons_that_no_single_account_stands_for_stay_for_members(network, ann, bob, cat, monkeypatch):
    monkeypatch.setattr(handover_commands, "STEP_SEASONS", 1)
    shows = own, handed_over, left = Show(network, ann), Show(network, ann), Show(network, cat)
    for show in shows:
        show.judge({show.enter(bob): 20})
    network.run(ann, ChangeSeason(ann, handed_over.season, organisers=(bob,)))
    delete(network, cat)
    assert all(sees(show, NOBODY) for show in shows)
    for home in (ann, cat):
        after = network.run(home, KeepSeasonsForMembers(), int)
        while after:
            after = network.run(home, KeepSeasonsForMembers(after), int)
    assert [show for show in shows if sees(show, NOBODY)] == [own] and all(sees(show, ann) for show in shows)
    name(left, ann)
    network.run(left.season, LiftRestrictions(ann, left.season))
    assert sees(left, NOBODY)


def test_a_leaver_who_wrote_for_members_restricts_their_seasons(network, ann, bob):
    network.run(ann, NoteFirstWrite(ann))
    show = Show(network, ann)
    show.judge({show.enter(bob): 20})
    delete(network, ann)
    assert sees(show, bob) and not sees(show, NOBODY)


@pytest.mark.slow
async def test_what_outlasts_its_owner_stays_for_members(node):
    idle = await node.sign_up("idle")
    heir = await node.sign_up("heir")
    await set_readers(node, "members")
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    contests = [await new_contest(user) for user in (ada, cem)]
    for organiser, contest in zip((ada, cem), contests, strict=True):
        entry = await enter(ben, contest, f"Heron of {organiser.id}")
        await node.settled()
        judge = await organiser.call("POST", f"{contest}/judges", json={"name": "Jo"})
        await organiser.call("POST", f"{contest}/close")
        marks = [{"entry_id": entry["id"], "mark": 20}]
        await organiser.call("PUT", f"{contest}/marks", json={"marks": marks, "judge_id": judge["id"]})
        await organiser.call("POST", f"{contest}/publish")
    season = (await cem.call("GET", contests[1]))["season_id"]
    await cem.call("PATCH", f"{SEASONS_API}/{season}", json={"organiser_ids": [idle.id]})
    group_id = (await new_group(node, ada, ben)).id
    await node.settled()
    terms, shared = {"title": "Walk", "starts_at": in_days(9), "seats": 2}, []
    for audience in ({"group_id": group_id}, {}):
        event = (await ada.call("POST", "/v1/booking/events", json=terms | audience))["id"]
        shared += [await new_album(ada, open=True, **audience), f"/v1/booking/events/{event}"]
        await send(ben, shared[-2], len(shared))
        await ben.call("POST", f"{shared[-1]}/reservations", json={"count": 1})
    for path in shared[2:]:
        await ada.call("PUT", f"{path}/hand-over", json={"user_id": heir.id})
        await heir.call("POST", f"{path}/hand-over/accept")
    assert (await node.admin.post(f"/v1/admin/accounts/{ada.id}/delete")).is_success
    await node.settled()

    await set_readers(node, "everyone")
    for path in (*contests, *shared):
        assert (await ben.ask("GET", path)).status_code == 200, path
        assert (await node.http.get(path)).status_code in (401, 404), path
