"""*Undo* after a lost answer, and what comes back with a caption."""

import pytest

from cluster.partition.commands import FEATURE_LEVEL
from node.features.follows.commands import Follow
from node.features.library import change_pages
from node.features.library.commands import EditPosts
from node.features.posts.choices import Choices
from node.features.posts.commands import Created, CreatePost
from node.social.audiences import EVERYONE, FOLLOWERS
from node.social.feature_levels import Level
from node.social.mentions import POST_MENTIONS
from tests.node.features.accounts.test_bound_mentions import HOME, free_name, in_caption
from tests.node.features.library.test_api import change, photo, posted, upload
from tests.node.features.library.test_index import steps
from tests.node.features.library.test_pages import answer, begun
from tests.node.node_fixture import PASSWORD
from tests.node.social.media_fixture import all_rows
from tests.node.social.test_mentions import told
from tests.node.web.visitors import Visitor

UNDO = "/library/undo"


@pytest.mark.slow
async def test_a_repeated_form_undoes_the_first_one(node):
    user = await node.sign_up("ada")
    _, [own] = await posted(user, 1, caption='Dawn\n"at sea"')
    await change(user, [own], "taken", taken="2020-03-01 10:00")
    await change(user, [own], "keywords", keywords=["sea", "boat"])

    async def values():
        shown = await user.call("GET", f"/v1/library/{own}")
        return [shown[name] for name in ("caption", "taken", "keywords", "license")]

    before = await values()
    async with Visitor(node) as ada:
        await ada.sign_in("ada", PASSWORD)
        for action, fields in (
            ("caption", {"caption": "New"}),
            ("taken", {"taken": "1998-07-12 18:30"}),
            ("license", {"license": "CC0-1.0"}),
            ("shift", {"direction": "later", "hours": "2"}),
            ("keywords", {"keywords": "Tide", "keyword_mode": "set"}),
            ("keywords", {"keywords": "Tide", "keyword_mode": "add"}),
            ("keywords", {"keywords": "SEA", "keyword_mode": "remove"}),
        ):
            form = await begun(ada, action, own, "9" * 18)  # The second photo fails.
            await answer(ada, form, step="check", **fields)
            done = await answer(ada, form, step="check", **fields)
            assert await values() != before and UNDO in done.text, fields
            for _ in range(2):
                assert (await answer(ada, done, UNDO)).status_code == 303
                assert await values() == before, fields

        refused = await answer(ada, await begun(ada, "caption", own), caption="x" * 2201, step="check")
        warned = await answer(ada, refused, caption="", step="check")
        await answer(ada, warned, step="act")
        await answer(ada, await answer(ada, warned, step="act"), UNDO)
        assert await values() == before


async def test_undo_prefers_the_values_that_the_request_has_replaced(node, monkeypatch):
    user = await node.sign_up("ada")
    post, [own] = await posted(user, 1, caption="Dawn")
    async with Visitor(node) as ada:
        await ada.sign_in("ada", PASSWORD)
        form = await begun(ada, "caption", own)
        await user.call("PATCH", post, json={"caption": "From another tab"})
        await answer(ada, await answer(ada, form, caption="New", step="check"), UNDO)
        assert (await user.call("GET", post))["caption"] == "From another tab"
        for wrong in ("{", '{"1": ["a"]}'):
            assert (await answer(ada, form, caption="x", step="check", shown_values=wrong)).status_code == 422
        monkeypatch.setattr(change_pages, "UNDO_BYTES_MAX", 30)
        assert 'name="shown_values" value=""' in (await begun(ada, "caption", own)).text


async def test_the_answer_to_a_repeated_request_undoes_nothing_else(node):
    """Otherwise the dialog would prefer it to its preview."""
    ada = await node.sign_up("ada")
    media = [(await upload(ada, 1))["id"]]
    for action, value in {"taken": "1998-07-12 18:30", "keywords": [" sea"]}.items():
        body = {"media_ids": media, "action": action, action: value}
        first, second = [await ada.call("POST", "/v1/library/change", json=body) for _ in range(2)]
        assert first["undo"] and not second["undo"]


async def test_an_undo_with_a_key_applies_two_changes_of_one_photo(node):
    user = await node.sign_up("ada")
    _, [own] = await posted(user, 1)
    changes = [
        {"media_ids": [own], "action": "keywords", "keywords": [word], "keyword_mode": mode}
        for word, mode in (("lake", "set"), ("heron", "add"))
    ]
    await user.call("POST", "/v1/library/undo", json={"changes": changes}, headers={"Idempotency-Key": "a"})
    assert (await user.call("GET", f"/v1/library/{own}"))["keywords"] == ["lake", "heron"]


@pytest.mark.slow
async def test_a_probe_changes_no_photo(node):
    user = await node.sign_up("ada")
    _, [own] = await posted(user, 1)
    before = await user.call("GET", f"/v1/library/{own}")
    for action, value in ("keywords", ["typo"]), ("file_texts", True), ("caption", "Typo"):
        body = {"media_ids": [own], "action": action, action: value}
        headers = {"Idempotency-Key": action, "Heliograph-Probe": "true"}
        probed = await user.ask("POST", "/v1/library/change", json=body, headers=headers)
        assert probed.status_code == 409, action
    assert await user.call("GET", f"/v1/library/{own}") == before


@pytest.mark.slow
async def test_a_repeated_shift_moves_no_photo_twice_after_the_first_was_trashed(node):
    user = await node.sign_up("ada")
    ids = [(await posted(user, number))[1][0] for number in (1, 2)]
    await change(user, ids, "taken", taken="2020-03-01 10:00")
    request = {
        "json": {"media_ids": ids, "action": "shift", "shift_s": 3600},
        "headers": {"Idempotency-Key": "shift"},
    }
    await user.call("POST", "/v1/library/change", **request)
    await change(user, ids[:1], "trash")
    await user.call("POST", "/v1/library/change", **request)
    assert (await user.call("GET", f"/v1/library/{ids[1]}"))["taken"].startswith("2020-03-01T11:00")


@pytest.mark.slow
async def test_a_restored_caption_has_its_mentions_and_hashtags(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    caption = "With @ben #sea"
    post, [own] = await posted(ada, 1, caption=caption, audience="me")
    files = {"photo": ("a.jpg", photo(2))}
    sent = await ada.call("POST", "/v1/library", files=files, data={"caption": caption})
    body = {"media_ids": [own, sent["id"]], "action": "caption", "caption": "By @ben #land"}
    changed = await ada.call("POST", "/v1/library/change", json=body)
    await ada.call("POST", "/v1/library/undo", json={"changes": changed["undo"]})
    for path in (post, f"/v1/posts/{sent['post_id']}"):
        shown = await ada.call("GET", path)
        assert (shown["caption"], shown["hashtags"], shown.get("unlinked_mentions")) == (
            caption,
            ["sea"],
            None,
        )
    await node.settled()
    assert (await ben.call("GET", "/v1/notifications"))["notifications"] == []
    await change(ada, [own], "audience", audience="everyone")
    await node.settled()
    [news] = (await ben.call("GET", "/v1/notifications"))["notifications"]
    assert news["type"] == "mention"


def set_captions(network, author, post, *captions):
    for caption in captions:
        assert not steps(network, EditPosts(author, (post,), caption))[0].code


@pytest.mark.parametrize("level", [Level.VERSION_1_3, FEATURE_LEVEL])
def test_restored_mentions_notify_once_those_who_may_see_the_post(network, ann, bob, level):
    network.level, eve, caption = level, network.sign_up("eve"), "@bob @eve"
    network.run(ann, Follow(ann, bob))
    network.settle()
    choices = Choices(audience=FOLLOWERS, mentions=(bob, eve))
    post = network.run(
        ann, CreatePost(ann, caption, "", (), (network.ready_medium(ann),), choices), Created
    ).post
    set_captions(network, ann, post, "New", "New", caption, caption)
    assert (told(network, bob), told(network, eve)) == (["mention"], [])
    steps(network, EditPosts(ann, (post,), audience=EVERYONE))
    set_captions(network, ann, post, "New", caption)
    expected = ["mention"] if level >= Level.VERSION_1_4 else []
    assert (told(network, bob), told(network, eve)) == (["mention"], expected)
    free_name(network, ann)
    assert not list(all_rows(network.rows, POST_MENTIONS))


def test_the_next_holder_of_a_name_inherits_no_restored_mention(network, ann):
    ben, post = network.sign_up("ben", HOME), network.post(ann, "@ben")
    free_name(network, ben)
    heir = network.sign_up("ben", HOME)
    set_captions(network, ann, post, "New", "@ben")
    assert in_caption(network, post) == ("ben",) and told(network, heir) == []
