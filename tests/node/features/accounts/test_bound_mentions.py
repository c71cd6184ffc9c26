"""A mention means whoever had the name when it was written: the next holder of the name inherits none."""

import re

import pytest

from cluster.partition.commands import FEATURE_LEVEL
from node.features.accounts import mention_reads
from node.features.accounts.commands import UpdateProfile
from node.features.accounts.mention_rows import MENTION_TIMES, NAME_TIMES
from node.features.accounts.username_commands import PERIOD_DAYS, TakeUsername
from node.features.comments.commands import EditComment
from node.features.deletion import commands as deletion
from node.features.deletion.commands import NAME_RESTS_MS, DeleteAccount
from node.features.imports.commands import Imported, ImportedComment, ImportPost
from node.features.imports.restore_commands import ExpectForeignText
from node.features.posts.choices import Choices
from node.features.posts.commands import EditPost
from node.features.posts.comment_commands import AddComment, Added
from node.social.keys import UserKey
from node.social.people import user_named
from node.social.records import COMMENTS, USERS
from tests.node.features.booking.test_api import new_event
from tests.node.features.federation.peers import actor_of, federating, note_of
from tests.node.features.stories.test_api import uploaded
from tests.node.node_fixture import PASSWORD
from tests.node.social.media_fixture import all_rows
from tests.node.social.social_fixture import DAY_MS
from tests.node.web.visitors import Visitor
from tests.upgrade.histories.test_rare_federation import store_actor

HOME = 5  # the partition of all names that change hands
LEVELS = pytest.mark.parametrize("level", [9, FEATURE_LEVEL])


def find_user(rows, name):
    return user_named(rows, HOME, name)


def in_caption(network, post):
    return mention_reads.in_caption(network.rows, find_user, post, network.row(post))


def in_comments(network, post):
    comments = COMMENTS.scan(network.rows, post)
    return [mention_reads.in_comment(network.rows, find_user, post, k.comment, c.text) for k, c in comments]


def in_bio(network, user):
    bio = USERS.get(network.rows, UserKey(user)).bio
    return mention_reads.in_description(network.rows, find_user, user, bio)


def edit(network, post, caption, choices=None):
    network.run(post, EditPost(network.row(post).author, post, caption, (), None, (), None, choices))


def free_name(network, user):
    network.run(user, DeleteAccount(user))
    network.settle()
    network.now += NAME_RESTS_MS


def rename(network, user, name):
    network.now += PERIOD_DAYS * DAY_MS
    network.run_in(HOME, TakeUsername(user, name))
    network.settle()


@LEVELS
@pytest.mark.parametrize("by_renaming", [False, True])
def test_the_next_holder_of_a_name_inherits_no_mention(network, ann, bob, level, by_renaming):
    """With level 9, the texts are older than the upgrade, and nothing rewrites them."""
    network.level = level
    ben, _ = network.sign_up("ben", HOME), network.sign_up("eve", HOME)
    text = "@Ben and @eve, not @zoe"
    post = network.post(ann, text)
    network.run(post, AddComment(bob, post, text))
    network.run(ann, UpdateProfile(ann, bio=text))
    rename(network, ben, "benno")
    network.level = FEATURE_LEVEL
    assert [in_caption(network, post), in_bio(network, ann), *in_comments(network, post)] == [()] * 3
    free_name(network, ben)
    if by_renaming:
        rename(network, bob, "ben")
    else:
        network.sign_up("ben", HOME)
    network.sign_up("zoe", HOME)
    found = [in_caption(network, post), in_bio(network, ann), *in_comments(network, post)]
    assert found == [("ben", "zoe")] * 3
    assert in_caption(network, network.post(ann, text)) == ()


def test_an_edit_binds_only_the_names_that_it_adds(network, ann):
    ben = network.sign_up("ben", HOME)
    post = network.post(ann, "@ben")
    comment = network.run(post, AddComment(ann, post, "@ben"), Added).comment

    def write(text):
        edit(network, post, text)
        network.run(post, EditComment(ann, comment, text, None, ()))
        network.run(ann, UpdateProfile(ann, bio=text))
        return {in_caption(network, post), in_bio(network, ann), *in_comments(network, post)}

    assert write("@ben") == {()}
    free_name(network, ben)
    network.sign_up("ben", HOME), network.sign_up("zoe", HOME)
    assert write("@ben and @zoe") == write("@zoe and @BEN!") == {("ben",)}
    assert write("@zoe") == write("@zoe and @ben") == {()}
    free_name(network, ann)
    assert not list(all_rows(network.rows, MENTION_TIMES))
    assert ann not in [key.user for key, _ in all_rows(network.rows, NAME_TIMES)]


def test_older_texts_are_bound_by_what_is_known(network, ann, bob):
    network.level = 9
    ben = network.sign_up("ben", HOME)
    inherited, edited = network.post(ann, "@ben"), network.post(ann)
    free_name(network, ben)
    rename(network, bob, "ben")
    edit(network, edited, "@ben", Choices(mentions=(bob,)))
    later = network.post(ann, "@ben")
    assert [in_caption(network, post) for post in (inherited, edited, later)] == [("ben",), (), ()]
    network.level = FEATURE_LEVEL
    for name in ("b2", "b3"):  # after which the account's row no longer says when it took the name
        rename(network, bob, name)
    assert [in_caption(network, post) for post in (inherited, edited, later)] == [("ben",), (), ()]


def test_names_in_imported_texts_mean_nobody_here(network, ann):
    network.sign_up("ben", HOME)
    network.now += DAY_MS
    at_ms = network.now - 1000
    post = network.import_post(ann, "a", at_ms).post
    edit(network, post, "@ben")
    assert in_caption(network, post) == ()
    quoted = network.import_post(ann, "b", at_ms, comments=(ImportedComment("@ben", at_ms),)).post
    network.run(ann, ExpectForeignText(ann, 0, "With @ben"))
    network.run(ann, UpdateProfile(ann, bio="With @ben"))
    assert in_comments(network, quoted) == [("ben",)] == [in_bio(network, ann)]
    remote = store_actor(network)
    for author, unlinked in ((ann, ("ben",)), (remote, ())):  # older posts of other servers are imported, too
        files = (network.imported_file(author),)
        command = ImportPost(author, b"c" * 16, at_ms, "@ben", "", (), files, False)
        assert in_caption(network, network.run(author, command, Imported).post) == unlinked


@pytest.mark.slow
async def test_texts_of_the_site_and_of_events_do_not_lead_to_the_next_holder(node, monkeypatch):
    monkeypatch.setattr(deletion, "NAME_RESTS_MS", 1)
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    text = "Ask @ben or @ada"
    (await node.admin.post("/v1/admin/site", json={"rules": text, "welcome": text})).raise_for_status()
    (await node.admin.post("/v1/admin/announcements", json={"title": "Hi", "text": text})).raise_for_status()
    event = await ada.call("POST", "/v1/booking/events", json=new_event(text=text, seats=5))

    async def links():
        pages = ("/", "/sign-up", "/docs/site/rules", f"/events/{event['id']}")
        html = [(await node.http.get(page)).text for page in pages]
        [announcement] = (await ada.call("GET", "/v1/announcements"))["announcements"]
        assert all('/@ada">@ada' in body for body in html)
        return [body.count('/@ben"') for body in html], announcement["unlinked_mentions"]

    assert await links() == ([2, 1, 1, 1], [])
    await ben.call("POST", "/v1/users/me/delete", json={"password": PASSWORD})
    await node.settled()
    await node.sign_up("ben")
    (await node.admin.post("/v1/admin/site", json={"rules": text + "!", "welcome": text})).raise_for_status()
    assert await links() == ([0] * 4, ["ben"])


@pytest.mark.slow
async def test_no_page_app_or_server_shows_a_mention_of_the_next_holder(tmp_path, monkeypatch):
    monkeypatch.setattr(deletion, "NAME_RESTS_MS", 1)
    async with federating(tmp_path) as (node, peer), Visitor(node) as reader:
        ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
        sam, handle = peer.actor("sam"), f"sam@{peer.host}"
        await sam.send(node, "Update", sam.document)
        text = f"Hello @ben and @{handle}"
        await cem.follow(ada)
        await reader.sign_in("cem")
        post = await ada.post_photo(caption=text)
        path = f"/v1/posts/{post['id']}"
        comment = await ada.call("POST", f"{path}/comments", json={"text": text})
        await ada.call("PATCH", "/v1/users/me", json={"bio": text})
        album = await ada.call("POST", "/v1/albums", json={"title": "Walk", "text": text})
        await ada.call("POST", "/v1/stories", json={"media_id": await uploaded(ada), "caption": text})
        talk = (await cem.call("POST", "/v1/conversations", json={"user_ids": [ada.id]}))["id"]
        await cem.call("POST", f"/v1/conversations/{talk}/messages", json={"text": text})
        await node.settled()
        pages = (
            "/",
            f"/p/{post['id']}",
            "/@ada",
            f"/albums/{album['id']}",
            "/@ada/stories",
            f"/messages/{talk}",
        )
        apps = (f"/api/v1/statuses/{comment['id']}", "/api/v1/timelines/home", "/api/v1/conversations")
        own = (
            "/v1/feed", path, f"{path}/comments", f"{path}/threads", f"/v1/users/{ada.id}",
            f"/v1/users/{ada.id}/photos", f"/v1/users/{ada.id}/stories", f"/v1/albums/{album['id']}",
            f"/v1/conversations/{talk}/messages",
        )  # fmt: skip

        async def links():
            """For each place, whether it leads to the holders of the two names."""
            html = {page: (await reader.get(page)).text for page in pages}
            html |= {one: (await cem.ask("GET", one)).text for one in apps}
            found = {one: {'/@ben"' in body or "/@ben\\" in body} for one, body in html.items()}
            for one in pages:
                found[one].add(f'/@{handle}"' in html[one])
            for one in own:
                body = (await cem.ask("GET", one)).text
                assert text in body, one
                found[one] = {f'"unlinked_mentions":["ben","{handle}"]' not in body}
            for url in (note_of(node, post), actor_of(node, ada)):
                document = (await sam.get(node, url)).json()
                linked = re.findall(r'mention">@(\w+)', document.get("content") or document["summary"])
                found[url] = {"ben" in linked, "sam" in linked}
            return found

        assert {place for place, found in (await links()).items() if found != {True}} == set()
        await ben.call("POST", "/v1/users/me/delete", json={"password": PASSWORD})
        await node.settled()
        heir = await node.sign_up("ben")
        other = peer.actor("other", preferredUsername="sam")
        await other.send(node, "Update", other.document)
        await node.settled()
        await ada.call("PATCH", path, json={"caption": text + "!"})
        await ada.call("PATCH", f"/v1/comments/{comment['id']}", json={"text": text + "!"})
        await node.settled()
        assert {place for place, found in (await links()).items() if found != {False}} == set()
        assert (await cem.call("GET", apps[1]))[0]["mentions"] == []
        assert (await heir.call("GET", "/v1/notifications"))["notifications"] == []
