"""Every way to hide the things of a `MarkedSite`, with the readers from whom it hides them.

A way is a function that hides. If that can be undone, it yields and then undoes it. `within` names a way that
must be in force first; what that one hides stays hidden. Whatever a way does not list must stay visible.
"""

import inspect
from collections.abc import Callable
from dataclasses import dataclass, field

from tests.node.features.visibility.marked_site import (
    ALBUM,
    CONTRIBUTION,
    ENTRY,
    JUDGED,
    OLD_FILE,
    PART,
    POST,
    SUSPECT,
    UPLOAD,
    create,
)
from tests.node.features.visibility.readers import GUEST, MEMBER, READERS, SERVER, VISITOR
from tests.node.node_fixture import PASSWORD

PHOTOS = {POST, UPLOAD, CONTRIBUTION}
ADAS = {POST, UPLOAD, ALBUM}  # Ada alone decides who sees these
ALL = {*PHOTOS, ALBUM, ENTRY}  # that name Ada; JUDGED is anonymous, so blocks must not hide it


@dataclass
class Way:
    run: Callable
    hides: dict[str, set[str]]  # things by reader
    inner: list[Way] = field(default_factory=list)

    @property
    def name(self):
        return self.run.__name__

    @property
    def is_final(self):
        return not inspect.isasyncgenfunction(self.run)


WAYS = []
DISTRIBUTED_WAYS = []  # One series, on a node that holds only partition 0. Each site costs seconds.


def way(everybody=(), *, visitor=(), guest=(), member=(), server=(), within=None, into=(WAYS,)):
    """Other servers see at most what visitors see."""

    def add(run):
        things = {VISITOR: visitor, SERVER: {*visitor, *server}, GUEST: guest, MEMBER: member}
        new = Way(run, {reader: {*everybody, *things[reader]} for reader in READERS})
        assert not (within and new.is_final), "a way within another one must undo what it did"
        for ways in [within.inner] if within else into:
            ways.append(new)
        return new

    return add


async def change_post(site, thing, **fields):
    await site.ada.call("PATCH", f"/v1/posts/{thing.id}", json=fields)


async def set_audience(site, audience):
    await change_post(site, site.post, audience=audience)
    await site.ada.call("PATCH", f"/v1/albums/{site.album.id}", json={"audience": audience})


async def change_account(site, **fields):
    await site.ada.call("PATCH", "/v1/users/me", json=fields)


async def decide(site, action, kind, *ids):
    """Return the ids of the decisions."""
    body = {"actions": [action], "reason": "Rule 1", "kind": kind}
    return [(await site.admin("POST", "/v1/admin/decisions", **body, id=id))["id"] for id in ids]


async def undo(site, decisions):
    for decision in decisions:
        await site.admin("POST", f"/v1/admin/decisions/{decision}/undo")


# --- the trash -----------------------------------------------------------------------------------------
async def trash(site, *things):
    posts = [thing.id for thing in things if thing is not site.album]
    albums = [thing.id for thing in things if thing is site.album]
    assert not (await create(site.ada, "/v1/trash", post_ids=posts, album_ids=albums))["failed"]
    await site.node.settled()


async def restore(site):
    assert not (await create(site.ada, "/v1/trash/restore", all=True, guest_links=True))["failed"]


@way(PHOTOS, into=(WAYS, DISTRIBUTED_WAYS))
async def photos_trashed(site):
    await trash(site, *site.photos)
    yield
    await restore(site)


@way(PHOTOS, into=(WAYS, DISTRIBUTED_WAYS))
async def photos_trashed_in_the_library(site):
    await site.change_in_library(site.photos, "trash")
    yield
    await restore(site)


@way({ALBUM, UPLOAD}, into=(WAYS, DISTRIBUTED_WAYS))
async def album_trashed(site):
    await trash(site, site.album)
    yield
    await restore(site)


@way(PHOTOS, into=(DISTRIBUTED_WAYS,))
async def hidden_by_moderators_in_the_trash_and_restored(site):
    await trash(site, *site.photos)
    decisions = await decide(site, "hide", "post", *(thing.id for thing in site.photos))
    await restore(site)
    yield
    await undo(site, decisions)


@way(PHOTOS, into=(DISTRIBUTED_WAYS,))
async def trashed_while_hidden_and_shown_again(site):
    decisions = await decide(site, "hide", "post", site.post.id, site.upload.id)
    await trash(site, *site.photos)
    await undo(site, decisions + await decide(site, "remove", "post", site.contribution.id))
    yield
    await restore(site)


@way({PART}, into=(DISTRIBUTED_WAYS,))
async def restored_to_the_library_only(site):
    """The photo stays out of its post, because that has a new guest link by then."""
    await site.change_in_library([site.part], "trash")
    link = await create(site.ada, "/v1/guest-links", post_id=site.part.id)
    await restore(site)
    await site.ada.call("DELETE", f"/v1/guest-links/{link['id']}")


@way({*PHOTOS, ALBUM}, into=(DISTRIBUTED_WAYS,))
async def trash_emptied(site):
    await trash(site, *site.photos, site.album)
    await create(site.ada, "/v1/trash/empty", all=True)


# --- the author's choices ------------------------------------------------------------------------------
@way(visitor=ADAS)
async def for_followers(site):
    await set_audience(site, "followers")
    yield
    await set_audience(site, "everyone")


@way(member=ADAS, within=for_followers)
async def follower_removed(site):
    await site.ada.call("DELETE", f"/v1/followers/{site.mia.id}")
    yield
    await site.mia.follow(site.ada)


@way(member=ADAS, within=for_followers)
async def unfollowed(site):
    await site.mia.call("DELETE", f"/v1/follows/{site.ada.id}")
    yield
    await site.mia.follow(site.ada)


@way(guest=ADAS, within=for_followers)
async def links_revoked(site):
    for link in site.adas_links:
        await site.ada.call("DELETE", f"/v1/guest-links/{link}")
    yield
    await site.link()


@way(visitor=ADAS, guest={POST})
async def for_close_friends(site):
    await site.ada.call("POST", f"/v1/users/{site.mia.id}/close-friend")
    await set_audience(site, "close_friends")
    yield
    await set_audience(site, "everyone")


@way(member=ADAS, within=for_close_friends)
async def close_friend_removed(site):
    await site.ada.call("DELETE", f"/v1/users/{site.mia.id}/close-friend")
    yield
    await site.ada.call("POST", f"/v1/users/{site.mia.id}/close-friend")


@way({POST}, visitor=ADAS, member=ADAS)
async def only_for_the_author(site):
    await set_audience(site, "me")
    yield
    await set_audience(site, "everyone")


@way({POST})
async def only_for_the_author_in_the_library(site):
    await site.change_in_library([site.post], "audience", audience="me")
    yield
    await site.change_in_library([site.post], "audience", audience="everyone")


@way(visitor={ALBUM, UPLOAD})
async def for_a_group(site):
    path = f"/v1/albums/{site.album.id}"
    await site.ada.call("PATCH", path, json={"group_id": site.group.id})
    yield
    await site.ada.call("PATCH", path, json={"audience": "everyone", "group_id": ""})


@way(member={ALBUM, UPLOAD}, within=for_a_group)
async def group_left(site):
    await site.mia.call("DELETE", f"{site.group.path}/membership")
    yield
    await site.mia.call("PUT", f"{site.group.path}/membership")


@way(member={ALBUM, UPLOAD}, within=for_a_group)
async def removed_from_the_group(site):
    await site.bob.call("DELETE", f"{site.group.path}/members/{site.mia.id}")
    yield
    await site.mia.call("PUT", f"{site.group.path}/membership")


@way(guest={ALBUM, UPLOAD}, within=for_a_group)
async def owner_left_the_group(site):
    await site.ada.call("DELETE", f"{site.group.path}/membership")
    yield
    await site.ada.call("PUT", f"{site.group.path}/membership")
    await site.node.settled()
    await site.link()


@way(visitor={ENTRY})
async def consent_to_a_public_entry_withdrawn(site):
    path = f"{site.contest}/entries/{site.entry.id}"
    await site.ada.call("PATCH", path, json={"public": False})
    yield
    await site.ada.call("PATCH", path, json={"public": True})


@way(server=ALL)
async def federation_left(site):
    await site.ada.call("PATCH", "/v1/users/me/federation", json={"federates": False})
    yield
    await site.ada.call("PATCH", "/v1/users/me/federation", json={"federates": True})


@way(visitor={JUDGED})
async def disqualified(site):
    path = f"{site.judged_contest}/entries/{site.judged.id}/decision"
    await site.mia.call("PUT", path, json={"status": "disqualified", "reason": "Late"})
    yield
    await site.mia.call("PUT", path, json={"status": "entered"})


@way({OLD_FILE})
async def file_replaced(site):
    await site.ada.call("PUT", f"/v1/media/{site.old_file.media_id}/file", files=site.private_file())


@way({PART})
async def trashed_out_of_its_post(site):
    await site.change_in_library([site.part], "trash")


@way({POST, ENTRY})
async def post_and_entry_deleted(site):
    await site.ada.call("DELETE", f"/v1/posts/{site.post.id}")
    await site.ada.call("DELETE", f"{site.contest}/entries/{site.entry.id}")


@way({ALBUM, UPLOAD})
async def album_deleted(site):
    await site.ada.call("DELETE", f"/v1/albums/{site.album.id}")


@way({CONTRIBUTION})
async def album_widened_without_consent(site):
    path, contribution = f"/v1/albums/{site.ids['bobs_album']}", site.contribution
    await site.ada.call("DELETE", f"{path}/photos/{contribution.media_id}")
    await site.bob.call("DELETE", f"/v1/guest-links/{site.bobs_link}")
    await site.bob.call("PUT", f"{path}/contributors/{site.ada.id}")
    await site.bob.call("PATCH", path, json={"audience": "me"})
    await site.node.settled()
    await create(site.ada, f"{path}/photos", post_ids=[contribution.id])
    await site.bob.call("PATCH", path, json={"audience": "everyone"})
    await site.link_bobs_album()


# --- moderation ----------------------------------------------------------------------------------------
@way({*PHOTOS, ENTRY, JUDGED})
async def hidden_by_moderators(site):
    decisions = await decide(site, "hide", "post", *site.entry_posts, *(thing.id for thing in site.photos))
    yield
    await undo(site, decisions)


@way({*PHOTOS, ENTRY, JUDGED})
async def removed_by_moderators(site):
    decisions = await decide(site, "remove", "post", *site.entry_posts, *(thing.id for thing in site.photos))
    yield
    await undo(site, decisions)


@way(PHOTOS)
async def held_for_review(site):
    for thing in site.photos:
        await change_post(site, thing, caption=f"{thing.caption()} {SUSPECT}")
    yield
    for case in (await site.admin("GET", "/v1/admin/cases"))["cases"]:
        await site.admin("POST", f"/v1/admin/cases/{case['id']}/decide", actions=["dismiss"])


@way(visitor=ALL, guest=ALL)
async def account_limited(site):
    decisions = await decide(site, "limit", "user", site.ada.id)
    yield
    await undo(site, decisions)


@way({*ALL, JUDGED})
async def account_suspended(site):
    await site.admin("POST", f"/v1/admin/accounts/{site.ada.id}/suspend", reason="Rule 1")
    yield
    await site.admin("POST", f"/v1/admin/accounts/{site.ada.id}/unsuspend")
    await site.node.settled()
    site.ada = await site.node.sign_in("ada")


@way({UPLOAD, CONTRIBUTION})
async def uploads_deleted(site):
    await site.ada.call("DELETE", f"/v1/posts/{site.upload.id}")
    await create(site.ada, "/v1/album-uploads/delete", post_ids=[site.contribution.id])


@way({POST, ALBUM})
async def deleted_by_an_admin(site):
    await site.admin("POST", f"/v1/admin/posts/{site.post.id}/remove", reason="Rule 1")
    await site.admin("DELETE", f"/v1/admin/albums/{site.album.id}", reason="Rule 1")


@way({ENTRY})
async def contest_deleted(site):
    await site.bob.call("DELETE", site.contest)


# --- accounts and the site -----------------------------------------------------------------------------
@way(visitor=ADAS)
async def account_private(site):
    await change_account(site, private=True)
    yield
    await change_account(site, private=False)


@way(member=ADAS, within=account_private)
async def follower_of_private_account_removed(site):
    await site.ada.call("DELETE", f"/v1/followers/{site.mia.id}")
    yield
    await site.mia.follow(site.ada)
    await site.node.settled()
    await site.ada.call("POST", f"/v1/follow-requests/{site.mia.id}/accept")


@way(visitor=ALL)
async def site_for_members_only(site):
    await site.admin("POST", "/v1/admin/site", readers="members")
    yield
    await site.admin(
        "POST", "/v1/admin/site", readers="everyone", federation="open", search_engines="allowed"
    )


@way(visitor=ALL)
async def site_opened_after_a_write(site):
    await site.admin("POST", "/v1/admin/site", readers="members")
    await change_account(site, private=False)
    await site.admin("POST", "/v1/admin/site", readers="everyone")
    yield
    await change_account(site, members_only=False)


@way(visitor=ALL)
async def account_for_members_only(site):
    await change_account(site, members_only=True)
    yield
    await change_account(site, members_only=False)
    await site.ada.call("PATCH", "/v1/users/me/federation", json={"federates": True})


@way(member=ALL)
async def member_blocked(site):
    await site.ada.call("POST", f"/v1/users/{site.mia.id}/block")
    yield
    await site.ada.call("DELETE", f"/v1/users/{site.mia.id}/block")


@way(member=ALL)
async def author_blocked(site):
    await site.mia.call("POST", f"/v1/users/{site.ada.id}/block")
    yield
    await site.mia.call("DELETE", f"/v1/users/{site.ada.id}/block")


@way({CONTRIBUTION}, visitor={ENTRY})
async def contributor_blocked_by_the_owner(site):
    await site.bob.call("POST", f"/v1/users/{site.ada.id}/block")
    yield
    await site.bob.call("DELETE", f"/v1/users/{site.ada.id}/block")


@way({ALBUM, UPLOAD})
async def album_hidden_by_moderators(site):
    decisions = await decide(site, "hide", "album", site.album.id)
    yield
    await undo(site, decisions)


@way({UPLOAD, CONTRIBUTION})
async def removed_from_albums(site):
    await site.ada.call("DELETE", f"/v1/albums/{site.album.id}/photos/{site.upload.media_id}")
    await create(
        site.bob, f"/v1/albums/{site.ids['bobs_album']}/remove", photo_ids=[site.contribution.media_id]
    )


@way({ALBUM})
async def album_removed_by_moderators(site):
    await decide(site, "remove", "album", site.album.id)


@way({*ALL, JUDGED})
async def account_deleted(site):
    await site.admin("POST", f"/v1/admin/accounts/{site.ada.id}/delete", reason="Rule 1")


@way({POST})
async def retracted_in_an_app(site):
    await site.ada.call("DELETE", f"/api/v1/statuses/{site.post.id}")


@way({UPLOAD})
async def deleted_under_a_legal_hold(site):
    await site.admin("POST", "/v1/admin/holds", kind="post", id=site.upload.id, reason="Order 7")
    await site.ada.call("DELETE", f"/v1/posts/{site.upload.id}")


@way({ALBUM, CONTRIBUTION, ENTRY, JUDGED})
async def account_deleted_by_its_owner(site):
    await create(site.ada, "/v1/users/me/delete", password=PASSWORD)
