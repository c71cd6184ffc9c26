"""A comment keeps the audience for which it was written. `test_access_matrix.py` has its readers."""

import json
import re
import zipfile
from itertools import combinations

import pytest

from cluster.members import meta_rows
from cluster.partition.commands import FEATURE_LEVEL
from node.features.accounts.commands import UpdateProfile
from node.features.comments.commands import EditComment
from node.features.deletion.commands import DeleteAccount
from node.features.follows.close_friend_commands import AddCloseFriend
from node.features.follows.commands import Follow
from node.features.imports.commands import (
    COMMENTS_MAX,
    POST_CAPTIONS_MAX,
    FileDetails,
    ImportedCaption,
    ImportedComment,
    ImportPost,
)
from node.features.posts.choices import Choices
from node.features.posts.commands import ALBUM_MAX, EditPost
from node.features.posts.comment_commands import AddComment, Added, DeleteComment
from node.features.posts.held_comment_commands import ShowComment, show_comment
from node.features.posts.threads import REPLIES_SHOWN, threads_page
from node.social.audiences import AUDIENCES, CLOSE, COMMENT_AUDIENCES, EVERYONE, FOLLOWERS
from node.social.findings import OTHER, WORDS, Review
from node.social.validation import IMPORT_MARK_BYTES
from node.social.visibility import NOBODY
from tests.node.features.comments.test_comments import listed, told
from tests.node.features.federation.peers import PUBLIC, actor_of, federating, note_of, now
from tests.node.features.federation.test_delivery import followed
from tests.node.features.imports.test_moves import at_terminal, processed, typed
from tests.node.features.moderation.test_api import with_role
from tests.node.social.media_fixture import all_rows
from tests.node.social.moderation_fixture import within
from tests.node.social.social_fixture import avatar_url, refused

STATUSES = "/api/v1/statuses"
DOUBTFUL = Review(WORDS, OTHER, "a word")


@pytest.fixture
def post(network, ann, bob):
    """A post of ann for followers, of whom bob is one."""
    network.run(ann, Follow(ann, bob))
    post = network.post(ann)
    show_to(network, post, FOLLOWERS)
    return post


def show_to(network, post, audience):
    author = network.row(post).author
    network.run(post, EditPost(author, post, None, (), None, (), None, Choices(audience=audience)))


def write(network, user, post, **fields):
    return network.run(post, AddComment(user, post, "Nice", **fields), Added).comment


def seen(network, post, *viewers):
    return [len(listed(network, post, viewer)) for viewer in viewers]


@pytest.mark.parametrize(("after", "before"), list(combinations(AUDIENCES, 2)))
def test_no_step_to_a_wider_audience_opens_a_comment(network, ann, bob, cat, post, before, after):
    network.run(ann, Follow(ann, cat))
    network.run(ann, AddCloseFriend(ann, cat))
    show_to(network, post, before)
    write(network, ann, post)
    show_to(network, post, after)
    readers = NOBODY, bob, cat, ann
    shown = [viewer for viewer in readers[AUDIENCES.index(after) :] if listed(network, post, viewer)]
    assert shown == list(readers[AUDIENCES.index(before) :])


def test_an_account_that_becomes_public_opens_only_public_comments(network, ann, bob, post):
    show_to(network, post, EVERYONE)
    for is_private in (False, True, False):
        network.run(ann, UpdateProfile(ann, private=is_private))
        write(network, bob, post)
    assert seen(network, post, NOBODY, bob) == [2, 3]


def test_a_post_that_is_opened_just_before_the_write_does_not_widen_it(network, ann, bob, cat, post):
    show_to(network, post, EVERYONE)
    write(network, cat, post, audience=CLOSE)
    assert seen(network, post, NOBODY, bob, cat, ann) == [0, 0, 1, 1]
    refused("invalid_field", write, network, cat, post, audience="some")


def test_reviews_edits_and_replies_keep_the_audience(network, ann, bob, cat, post):
    comment = write(network, bob, post, review=DOUBTFUL, mentions=(cat,))
    show_to(network, post, EVERYONE)
    within(network, post, show_comment, 0, ShowComment(comment, bob, ""))
    dan = network.sign_up("dan")
    network.run(post, EditComment(bob, comment, "@dan", None, (dan,)))
    write(network, ann, post, answers=write(network, bob, post, answers=comment), mentions=(cat,))
    assert seen(network, post, cat, bob) == [0, 3]
    assert told(network, cat) == told(network, dan) == [] and "reply" in told(network, bob)


@pytest.mark.parametrize(
    ("level", "text", "public"), [(FEATURE_LEVEL, "Secret", 0), (FEATURE_LEVEL, "Nice", 1), (10, "Secret", 1)]
)
def test_a_changed_text_keeps_the_present_audience(network, bob, post, level, text, public):
    network.level = level
    show_to(network, post, EVERYONE)
    comment = write(network, bob, post)
    show_to(network, post, FOLLOWERS)
    network.run(post, EditComment(bob, comment, text, None, ()))
    show_to(network, post, EVERYONE)
    assert seen(network, post, NOBODY, bob) == [public, 1]


def test_withheld_replies_take_no_place_in_a_thread(network, bob, post):
    show_to(network, post, EVERYONE)
    first = write(network, bob, post)
    for _ in range(REPLIES_SHOWN + 1):
        write(network, bob, post, answers=first, audience=FOLLOWERS)
    write(network, bob, post, answers=first)
    for viewer, expected in ((NOBODY, (1, False)), (bob, (REPLIES_SHOWN, True))):
        [thread] = threads_page(network.rows, post, viewer, None, 1, avatar_url).threads
        assert (len(thread.replies), thread.has_more_replies) == expected


def test_an_older_comment_follows_its_post(network, bob, post):
    network.level = 10
    write(network, bob, post)
    network.level = FEATURE_LEVEL
    show_to(network, post, EVERYONE)
    assert seen(network, post, NOBODY) == [1]


@pytest.mark.parametrize("review", [None, DOUBTFUL])
@pytest.mark.parametrize("deleted", ["comment", "post", "writer"])
def test_deletions_leave_no_audience(network, ann, bob, post, deleted, review):
    comment = write(network, bob, post, review=review)
    if deleted == "comment":
        network.run(post, DeleteComment(bob, comment))
    elif deleted == "post":
        network.delete(ann, post)
    else:
        network.run(bob, DeleteAccount(bob))
    network.settle()
    assert not list(all_rows(network.rows, COMMENT_AUDIENCES))


def test_an_imported_comment_has_the_narrower_of_two_audiences(network, ann):
    fields = {"comments": (ImportedComment("Nice", 1),) * 2, "choices": Choices(audience=FOLLOWERS)}
    refused("invalid_field", network.import_post, ann, "a", 1, comment_audiences=(CLOSE,), **fields)
    post = network.import_post(ann, "a", 1, comment_audiences=(CLOSE, EVERYONE), **fields).post
    assert [comment.audience for comment in listed(network, post, ann)] == ["followers", "close_friends"]


def test_the_largest_import_with_restricted_comments_fits_into_one_apply(network, ann):
    def subtitles(number):
        file = network.imported_file(ann, "text/vtt")
        return ImportedCaption(f"l{number}", "Label", file.hash, file.provisional)

    files = tuple(network.imported_file(ann, "video/mp4") for _ in range(ALBUM_MAX))
    numbers = range(POST_CAPTIONS_MAX // ALBUM_MAX)
    command = ImportPost(
        ann, bytes(IMPORT_MARK_BYTES), 1, "", "", (), files, False, Choices(audience=FOLLOWERS),
        details=tuple(FileDetails(captions=tuple(map(subtitles, numbers))) for _ in files),
        comments=(ImportedComment("Nice", 1),) * COMMENTS_MAX,
    )  # fmt: skip
    network.run(ann, command)
    assert len(list(all_rows(network.rows, COMMENT_AUDIENCES))) == COMMENTS_MAX


# --- with a node ---------------------------------------------------------------------------------------
async def set_audience(user, post, audience):
    await user.call("PATCH", f"/v1/posts/{post['id']}", json={"audience": audience})


async def say(user, post, text, **fields):
    return await user.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": text, **fields})


async def reply(user, status, **fields):
    return await user.ask("POST", STATUSES, json={"status": "Nice", "in_reply_to_id": status["id"], **fields})


async def audiences_of(user, post):
    comments = (await user.call("GET", f"/v1/posts/{post['id']}/comments"))["comments"]
    return [comment.get("audience") for comment in reversed(comments)]


@pytest.mark.slow
@pytest.mark.parametrize("audience", ["followers", "close_friends", "me", "everyone"])
async def test_apps_reply_with_the_visibility_that_they_see(node, audience):
    ada = await node.sign_up("ada")
    await ada.call("PATCH", "/v1/users/me", json={"private": audience == "everyone"})
    post = await ada.post_photo(audience=audience)
    choices = {"visibility": "private"}, {"visibility": "public"}, {}
    replies = [(await reply(ada, post, **choice)).json() for choice in choices]
    await set_audience(ada, post, "everyone")
    await ada.call("PATCH", "/v1/users/me", json={"private": False})
    replies += [(await reply(ada, replies[0], **choice)).json() for choice in choices]
    for status in replies:
        assert (await ada.call("GET", f"{STATUSES}/{status['id']}"))["visibility"] == "private"
    refusal = await reply(ada, post, visibility="private")
    assert refusal.status_code == 422 and "is public" in refusal.text
    assert await audiences_of(ada, post) == [audience.replace("everyone", "followers")] * 6


async def test_nothing_is_restricted_while_a_cluster_is_upgraded(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 10)
    async with federating(tmp_path) as (node, peer):
        ada, sam = await followed(node, peer)
        post, public = await ada.post_photo(audience="followers"), await ada.post_photo()
        refusal = await reply(ada, post, visibility="private")
        assert refusal.status_code == 422 and "upgraded" in refusal.text
        assert (await reply(ada, post, visibility="public")).is_success
        for parent in (post, public):
            note = sam.note(inReplyTo=note_of(node, parent), to=f"{actor_of(node, ada)}/followers", cc=[])
            await sam.send(node, "Create", note)
        assert (await audiences_of(ada, post), await audiences_of(ada, public)) == ([None], [])


async def test_moderators_read_a_restricted_comment_once_it_is_reported(node):
    ada, bob, mod = (
        await node.sign_up("ada"),
        await node.sign_up("bob"),
        await with_role(node, "mod", "admin"),
    )
    await bob.follow(ada)
    post = await ada.post_photo(audience="followers")
    comment = await say(bob, post, "numbat")
    assert comment["audience"] == "followers"
    await set_audience(ada, post, "everyone")
    form = await mod.ask("GET", f"/admin/remove/comment/{comment['id']}")
    assert form.is_success and "numbat" not in form.text
    await ada.call("POST", "/v1/reports", json={"kind": "comment", "id": comment["id"], "category": "spam"})
    await node.settled()
    [case] = (await mod.call("GET", "/v1/admin/cases"))["cases"]
    assert "numbat" in (await mod.ask("GET", f"/v1/admin/cases/{case['id']}")).text


@pytest.mark.slow
async def test_comments_keep_their_audiences_through_an_archive(node, tmp_path):
    ada, bob, new = [await node.sign_up(name) for name in ("ada", "bob", "new")]
    await bob.follow(ada)
    post = await ada.post_photo(audience="followers")
    await say(ada, post, "Own")
    await say(bob, post, "Before")
    await set_audience(ada, post, "everyone")
    await say(bob, post, "After")
    await typed(await at_terminal(ada, tmp_path / "ada"), "export", "--output", tmp_path / "ada.zip")
    await typed(await at_terminal(new, tmp_path / "new"), "import", tmp_path / "ada.zip")
    await processed(new)
    [moved] = (await new.call("GET", f"/v1/users/{new.id}/photos"))["photos"]
    assert await audiences_of(new, moved) == ["followers", "followers", None]
    with zipfile.ZipFile(tmp_path / "ada.zip") as archive:
        [archived] = json.loads(archive.read("posts/0001.json"))["posts"]
        html = "".join(archive.read(name).decode() for name in archive.namelist() if name.endswith(".html"))
    # Older nodes import only these texts.
    assert [comment["text"] for comment in archived["comments"]] == ["", "", "After"]
    assert re.findall(r"</strong> (\w+)</p></li>", html) == ["Own", "Before", "After"]


@pytest.mark.slow
async def test_restricted_comments_are_sent_only_to_their_audience(tmp_path):
    async with federating(tmp_path, peers=2) as (node, peer, other):
        (ada, _), (bob, stranger) = await followed(node, peer), await followed(node, other, "bob")
        await bob.follow(ada)
        post = await ada.post_photo(audience="close_friends")
        close = await say(ada, post, "Secret")
        await set_audience(ada, post, "followers")
        first = await say(bob, post, "Restricted")
        await set_audience(ada, post, "everyone")
        await say(ada, post, "Secret", reply_to=close["id"])
        await say(bob, post, f"Restricted, @{stranger.handle}", reply_to=first["id"])
        await bob.call("PATCH", f"/v1/comments/{first['id']}", json={"text": "Restricted, edited"})
        await say(bob, post, "Open")
        assert "Open" in (await other.received("Create"))["object"]["content"]
        while "Open" not in str(peer.activities()):
            await peer.received(None, len(peer.activities()) + 1)
        sent = [activity for activity in peer.activities() if "Restricted" in str(activity)]
        assert [activity["type"] for activity in sent] == ["Create", "Create", "Update"]
        assert PUBLIC not in str(sent) and "Secret" not in str(peer.activities())
        assert "Restricted" not in str(other.activities())


@pytest.mark.slow
async def test_replies_below_a_remote_post_stay_with_its_followers(tmp_path):
    async with federating(tmp_path) as (node, peer):
        ada, eve, sam = await node.sign_up("ada"), await node.sign_up("eve"), peer.actor("sam")
        await sam.followed_by(ada)
        restricted = {"to": [sam.followers], "cc": []}
        note = sam.photo_note(**restricted)
        await sam.send(node, "Create", note)
        [post] = await ada.feed()
        assert (await reply(ada, post, visibility="private")).is_success
        assert (await peer.received("Create"))["to"] == [sam.followers]
        await sam.send(node, "Update", {**note, "to": [PUBLIC], "updated": now(1)})
        late, public = sam.note(inReplyTo=note["id"], **restricted), sam.note(inReplyTo=note["id"])
        for answer in (late, public):
            await sam.send(node, "Create", answer)
        assert await audiences_of(eve, post) == [None]
        await sam.send(node, "Update", {**late, "to": [PUBLIC], "updated": now(1)})
        await sam.send(node, "Update", {**public, **restricted, "updated": now(1)})
        assert (await audiences_of(eve, post), await audiences_of(ada, post)) == ([], ["followers"] * 3)
        for_eve = sam.note(inReplyTo=note["id"], to=sam.followers, cc=actor_of(node, eve))
        await sam.send(node, "Create", for_eve)
        assert len((await eve.call("GET", "/v1/conversations?requests=true"))["conversations"]) == 1
