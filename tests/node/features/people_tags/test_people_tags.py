"""People in photos: who learns of a tag, who sees it, and what deletions leave."""

import pytest

from node.features.blocks.commands import BlockUser
from node.features.deletion.commands import DeleteAccount
from node.features.people_tags.commands import ApproveTags, DecideTag, SetTagApproval, TagPeople
from node.features.people_tags.reads import people_in, posts_with
from node.features.people_tags.rows import MOVED_TAGS, TAG_PHOTOS, TAGGED
from node.features.posts.commands import EditPost
from node.social.mentions import PEOPLE_TAGS, PersonTag
from node.social.stored_notifications import STORED_NOTIFICATIONS
from tests.node.social.media_fixture import all_rows
from tests.node.social.social_fixture import avatar_url, refused
from tests.node.web.visitors import Visitor


def tag(network, author, post, *users):
    medium = network.row(post).media[0].media
    network.run(author, TagPeople(author, post, tuple(PersonTag(user, medium, 10, 20) for user in users)))
    network.settle()


def replace_photo(network, author, post, user):
    """Tag the user in a new photo, without delivering the messages."""
    medium = network.row(network.post(author)).media[0].media
    network.run(author, EditPost(author, post, None, (), None, (), (medium,)))
    network.run(author, TagPeople(author, post, (PersonTag(user, medium, 10, 20),)))
    return medium


def seen(network, post, viewer):
    return [tag.state for tag in people_in(network.rows, post, network.row(post), viewer, avatar_url)]


def told(network, user):
    return [row.kind for _, row in STORED_NOTIFICATIONS.scan(network.rows, user)]


def test_a_person_learns_of_a_tag_once_when_the_post_is_published(network, ann, bob):
    made = network.photo(ann)
    post, medium = made.post, made.media[0]
    tag(network, ann, post, bob)
    assert told(network, bob) == []
    network.make_ready(medium)
    network.settle()
    tag(network, ann, post)
    assert posts_with(network.rows, bob, 0, None, 9) == ([], None)
    tag(network, ann, post, bob)
    assert (told(network, bob), seen(network, post, 0)) == (["tag"], ["shown"])
    assert posts_with(network.rows, bob, 0, None, 9) == ([post], None)
    refused("forbidden", network.run, ann, TagPeople(bob, post, ()))
    refused("invalid_field", tag, network, ann, post, bob, bob)
    refused("invalid_field", network.run, ann, TagPeople(ann, post, (PersonTag(bob, 5, 0, 0),)))


def test_the_person_has_the_last_word(network, ann, bob):
    post = network.post(ann)
    network.run(bob, SetTagApproval(bob, True))
    tag(network, ann, post, bob)
    assert told(network, bob) == ["tag_request"]
    assert [seen(network, post, viewer) for viewer in (0, ann, bob)] == [[], ["waiting"], ["waiting"]]
    network.run(bob, DecideTag(bob, post, True))
    assert seen(network, post, 0) == ["shown"]
    network.run(bob, DecideTag(bob, post, False))
    tag(network, ann, post)
    tag(network, ann, post, bob)
    assert seen(network, post, 0) == posts_with(network.rows, bob, 0, None, 9)[0] == []
    refused("not_found", network.run, ann, DecideTag(ann, post, True))


def test_an_approval_from_before_an_upgrade_covers_no_other_photo_for_a_moment(network, ann, bob):
    newest, network.level = network.level, 10
    post = network.post(ann)
    network.run(bob, SetTagApproval(bob, True))
    tag(network, ann, post, bob)
    network.run(bob, DecideTag(bob, post, True))
    network.level = newest
    assert seen(network, post, 0) == ["shown"]
    for _ in range(2):
        medium = replace_photo(network, ann, post, bob)
        assert seen(network, post, 0) == []
        network.settle()
        assert (seen(network, post, bob), told(network, bob)) == (["waiting"], ["tag_request"] * 2)
    refused("not_found", network.run, ann, ApproveTags(ann, post, (medium,)))
    network.run(bob, ApproveTags(bob, post, (medium,)))
    assert seen(network, post, 0) == ["shown"]


def test_a_tag_that_needs_no_approval_moves_unless_it_was_removed(network, ann, bob):
    post = network.post(ann)
    tag(network, ann, post, bob)
    for state in ("shown", "removed"):
        replace_photo(network, ann, post, bob)
        network.settle()
        assert (seen(network, post, bob), told(network, bob)) == ([state], ["tag"])
        network.run(bob, DecideTag(bob, post, False))


@pytest.mark.parametrize("pair", ["author-person", "person-viewer", "author-viewer"])
def test_blocks_hide_tags(network, ann, bob, pair):
    cem, post = network.sign_up("cem"), network.post(ann)
    tag(network, ann, post, bob)
    one, other = ({"author": ann, "person": bob, "viewer": cem}[name] for name in pair.split("-"))
    network.run(one, BlockUser(one, other))
    network.settle()
    if pair == "person-viewer":
        refused("not_found", posts_with, network.rows, bob, cem, None, 9)
    else:
        assert posts_with(network.rows, bob, cem, None, 9) == ([], None)
    if pair != "author-viewer":
        assert seen(network, post, cem) == []


def test_nobody_learns_of_a_post_that_they_may_not_see(network, bob):
    cem = network.sign_up("cem", private=True)
    tag(network, cem, network.post(cem), bob)
    assert not told(network, bob) and not list(all_rows(network.rows, TAGGED))


@pytest.mark.parametrize("deleted", ["post", "author", "person"])
def test_deletions_leave_no_tag(network, ann, bob, deleted):
    post = network.post(ann)
    tag(network, ann, post, bob)
    replace_photo(network, ann, post, bob)
    network.settle()
    if deleted == "post":
        network.delete(ann, post)
    else:
        user = ann if deleted == "author" else bob
        network.run(user, DeleteAccount(user))
    network.settle()
    assert not [*all_rows(network.rows, TAGGED), *all_rows(network.rows, PEOPLE_TAGS), *told(network, bob)]
    assert not [*all_rows(network.rows, TAG_PHOTOS), *all_rows(network.rows, MOVED_TAGS)]


async def test_tagging_and_approving_work_without_scripts(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    post = await ada.post_photo()
    page, medium = f"/p/{post['id']}/people", post["media"][0]["id"]
    await ben.call("PUT", "/v1/users/me/tag-settings", json={"approve_first": True})
    async with Visitor(node) as author, Visitor(node) as person:
        await author.sign_in("ada")
        await person.sign_in("ben")
        await person.get(page, 403)
        wrong = await author.send(page, page, medium=medium, name="nobody")
        assert wrong.status_code == 422 and 'value="nobody"' in wrong.text
        await author.send(page, page, medium=medium, name="@ben")
        await node.settled()
        assert "ben" in (await author.get(page)).text
        assert "wants to tag you" in (await person.get("/notifications")).text
        assert len((await ben.call("GET", "/v1/users/me/tag-requests"))["posts"]) == 1
        await person.send("/settings/tags", f"{page}/me", approve="1")
        assert post["id"] in (await author.get("/@ben/tagged")).text
    [shown] = (await node.http.get(f"/v1/posts/{post['id']}/people")).json()["people"]
    assert (shown["user"]["id"], shown["media_id"], shown["x"]) == (ben.id, medium, 50)

    await ben.call("PATCH", "/v1/users/me", json={"private": True})
    assert (await ada.ask("GET", f"/v1/users/{ben.id}/tagged")).status_code == 403
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    assert (await ben.ask("GET", f"/v1/posts/{post['id']}/people")).status_code == 404
    assert (await ben.call("GET", f"/v1/users/{ben.id}/tagged"))["posts"] == []
    await ben.call("DELETE", f"/v1/posts/{post['id']}/people/me")
