"""The photos of a deleted contest keep the texts of their entries, as captions."""

import pytest

from node.features.contests.deletion_commands import DeleteContest
from node.features.contests.entry_commands import DecideEntry, EntryFields, PutEntry
from node.features.contests.rows import NOTE_MAX, TITLE_MAX, EntryPhoto, all_entries
from node.social.feature_levels import Level
from tests.node.features.contests.clubs import enter, send_entry
from tests.node.features.contests.entrants import club, moderate, uploads_of
from tests.node.features.contests.machine import Show
from tests.node.features.discovery.test_search import captions, until
from tests.node.node_fixture import running


def post_of(show, entry_id):
    return all_entries(show.network.rows, show.id)[entry_id].photo.post


@pytest.mark.parametrize("level", [Level.VERSION_1_2, Level.VERSION_1_3])
def test_the_longest_texts_stay_whole_once_all_nodes_are_upgraded(network, ann, bob, level):
    network.level = level
    show, title, description = Show(network, ann), "🦢" * TITLE_MAX, "🌅" * NOTE_MAX
    post = post_of(show, show.enter(bob, title, description=description))
    show.do(DeleteContest)
    network.settle()
    assert network.row(post).caption == (f"{title}\n\n{description}" if level == Level.VERSION_1_3 else "")


def test_the_texts_follow_a_caption_and_outlast_the_contest(network, ann, bob):
    show, post = Show(network, ann), network.post(bob, "Mine")
    medium = network.row(post).media[0]
    photo = EntryPhoto(post, medium.media, medium.original)
    entry = show.do(PutEntry, 0, EntryFields("Swan", "swan"), photo, by=bob)
    show.do(DecideEntry, entry, status="dropped")
    show.do(DeleteContest)
    network.settle()
    assert network.row(post).caption == "Mine\n\nSwan"


@pytest.mark.slow
async def test_only_the_author_finds_the_caption_and_nobody_is_notified(node):
    host, ada, contest = await club(node)
    await enter(ada, contest, "Swan", description="For @host #dawn")
    await host.call("DELETE", contest)
    [post], caption = await uploads_of(ada), "Swan\n\nFor @host #dawn"
    assert (post["caption"], post["audience"], post["hashtags"]) == (caption, "me", [])
    assert await until(lambda: captions(ada, "swan")) == [caption]
    assert not await captions(host, "swan")
    assert (await host.ask("GET", f"/v1/posts/{post['id']}")).status_code == 404
    assert not (await host.call("GET", "/v1/notifications"))["notifications"]


@pytest.mark.slow
async def test_the_rules_of_hashtags_apply_to_the_caption(node):
    host, ada, contest = await club(node)
    (await node.admin.post("/v1/admin/tags", json={"tag": "dawn", "rule": "banned"})).raise_for_status()
    await enter(ada, contest, "Swan", description="#dawn")
    await host.call("DELETE", contest)
    [post] = await uploads_of(ada)
    await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"audience": "everyone"})
    await until(lambda: captions(host, "swan"))
    assert not await captions(host, "#dawn")
    (await node.admin.post("/v1/admin/tags", json={"tag": "dawn", "rule": "sensitive"})).raise_for_status()
    [found] = (await host.call("GET", "/v1/search?q=swan"))["posts"]
    assert found["sensitive"]


@pytest.mark.slow
async def test_a_removed_photo_has_its_texts_when_moderators_restore_it(node):
    host, ada, contest = await club(node)
    await enter(ada, contest, "Swan")
    [post] = await uploads_of(ada)
    await moderate(node, "remove", post["id"])
    await host.call("DELETE", contest)
    assert not await uploads_of(ada)
    [decision] = (await ada.call("GET", "/v1/decisions"))["decisions"]
    (await node.admin.post(f"/v1/admin/decisions/{decision['id']}/undo")).raise_for_status()
    assert [post["caption"] for post in await uploads_of(ada)] == ["Swan"]


@pytest.mark.slow
async def test_the_links_of_an_entry_count_like_those_of_a_caption(tmp_path):
    async with running(tmp_path, "moderation.new_account_days=3", "moderation.new_account_links=1") as node:
        _, ada, contest = await club(node)
        refusal = await send_entry(ada, contest, "https://a.example", description="https://b.example")
        assert refusal.json().get("code") == "new_account_limit"
        await enter(ada, contest, "Swan", description="https://b.example")
