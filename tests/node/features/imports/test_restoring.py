"""An import brings back what the owner of an archive made and chose, and never shows it to more people."""

import json
import zipfile
from io import BytesIO

import pytest
from PIL import Image

from cli.user import import_archive, import_plan
from cluster.members import meta_rows
from node.features.albums import export
from node.features.albums.commands import PHOTOS_MAX, TITLE_MAX
from node.features.archives.documents import ArchivedMedium, ArchivedPost
from node.features.deletion.commands import DeleteAccount
from node.features.follows.commands import Follow
from node.features.imports.formats import heliograph
from node.features.imports.formats.planned import PlannedProfile, PlannedSettings, PostChoices
from node.features.imports.restore_commands import ImportHighlight, KeepFromServers
from node.features.pins.commands import PinPost, pinned
from node.features.posts.choices import Choices
from node.features.posts.switch_rows import Switches, switches_of
from node.features.posts.warning_rows import COVERS, Cover, CoverKey
from node.features.stories.highlight_commands import DeleteHighlight
from node.social.keys import UserKey
from node.social.media import edit_of
from node.social.records import USERS, MediaMore, PhotoEdit, Post, PostMedia, PostMore, UserMore
from node.social.story_rows import highlights_of, stories_of
from node.social.visibility import find_story, may_federate
from tests.cli.user.test_imports import packed
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.guests.test_pages import add, shared
from tests.node.features.imports.test_api import planned
from tests.node.features.imports.test_formats import ME, PUBLIC, read
from tests.node.features.imports.test_moves import at_terminal, processed, soon, typed
from tests.node.features.imports.test_unknown_audiences import OWN, PHOTO
from tests.node.features.stories.test_api import uploaded
from tests.node.node_fixture import picture, running
from tests.node.social.social_fixture import DAY_MS, refused
from tests.node.web.visitors import Visitor

__all__ = ["soon"]

# For each stored field, that of the archive which brings it back. A reason in its place has spaces.
MADE_AGAIN, MODERATED = "made again from the files", "belongs to the moderators or operators of the old site"
FIELDS = {
    Post: {
        **{name: name for name in ("caption", "location", "media")},
        **dict.fromkeys(("status", "failure"), MADE_AGAIN),
        "author": "the person who imports", "hashtags": "caption", "likes": "given by others",
        "comments": "comments", "created_ms": "created_at", "published": "published_at",
        "edited_ms": "the import is its first version", "deleting": "not in archives", "more": "see below",
    },
    PostMore: {
        **{name: name for name in ("date", "license", "draft", "sensitive", "hidden", "audience", "story")},
        "media": MADE_AGAIN, "shows": "show_facts", "offers_original": "original_download",
        "publish_at_ms": "publish_at", "released_ms": "published_at", "imported": "key",
        "unpublished": "published_at", "place": "published_at", "trashed": "an import leaves the trash out",
        "taken_from": "an import leaves the trash out",
        "keywords": "published_keywords",
    },
    Switches: {
        "comments_off": "comments_off", "reposts_off": "reposts_off", "stays_local": "local_only",
        **dict.fromkeys(("is_unlisted", "likes_off"), "only of other servers"),
        **dict.fromkeys(("commenters", "reposters", "likers"), "only of other servers"),
    },
    Cover: {"warning": "warning", "by_moderators": MODERATED},
    PostMedia: {
        **dict.fromkeys(("media", "type", "width", "height", "placeholder", "variants"), MADE_AGAIN),
        "alt": "alt", "original": "file",
    },
    MediaMore: {
        **dict.fromkeys(("derived", "settings", "description", "edition", "animated"), MADE_AGAIN),
        "raw_preview": MADE_AGAIN, "caption": "sidecar_caption",
        "video": "captions", "caption_sizes": "captions", "focus": "focus", "edit": "edit", "facts": "facts",
        "album": "guest_photos", "message": "messages need their readers", "remote": "only of other servers",
        "alt_for": "the imported post sets it again",
        "retracted": "only for a redraft on this site", "name": "name", "keywords": "keywords",
        **dict.fromkeys(("source", "copies"), "stories and entries come back as photos of their own"),
    },
    UserMore: {
        **dict.fromkeys(("invited_by", "invitation", "accepted_terms", "quota_bytes"), MODERATED),
        **dict.fromkeys(("actor", "standing", "on_web"), "only of other servers"),
        "limited": "private", "downloads": "downloads", "keeps_credits": "keep_credits",
        **dict.fromkeys(("retired", "is_custodian"), MODERATED),
        "paused": "it concerns the identity provider of this site",
        "members_only_switches": "it concerns what others added on this site",
        "refuses_embedding": "embedding", "website": "the index has it, with the name and the bio",
        "featured_album": "albums get new ids",
        "refuses_indexing": "search_engines", "federates": "federates", "members_only": "members_only",
    },
}  # fmt: skip
CROP = PhotoEdit(turns=1, crop=(0, 0, 5000, 10_000))
POST = {
    "key": "ab" * 16, "id": "7", "published_at": None, "created_at": "2020-01-01T00:00:00Z",
    "media": [{"file": "a.jpg"}], "audience": "everyone", "private": False,
}  # fmt: skip
OTHER_VALUES = {
    "caption": "a", "location": "a", "media": [{"file": "b.jpg"}], "created_at": "2021-01-01T00:00:00Z",
    "comments": [{"username": "a", "text": "a", "created_at": ""}], "published_at": "2021-01-01T00:00:00Z",
    "date": "1954", "license": "CC0-1.0", "audience": "me", "show_facts": ["iso"], "key": "cd" * 16,
    "publish_at": "2096-01-01T00:00:00Z", "warning": "a", "guest_photos": [{"file": "g.jpg"}],
    "federates": False, "alt": "a", "file": "b.jpg", "focus": [1, 2], "edit": {"turns": 1},
    "captions": [{"language": "en", "label": "", "file": "a.vtt"}], "downloads": "posts",
    "search_engines": False, "embedding": False, "facts": {}, "name": "a", "keywords": [],
    "published_keywords": [], "sidecar_caption": "a",
}  # fmt: skip


@pytest.mark.parametrize("record", FIELDS, ids=lambda record: record.__name__)
def test_each_stored_field_is_brought_back_or_left_out_for_a_reason(record):
    assert set(record.__struct_fields__) == FIELDS[record].keys(), (
        "export and import a new field, or say why not"
    )
    plain = read("posts/0001.json", [POST], "posts")
    for name in {name for name in FIELDS[record].values() if " " not in name} - {"story"}:  # by its highlight
        changed = {name: OTHER_VALUES.get(name, True)}
        if name in ArchivedPost.__struct_fields__:
            assert read("posts/0001.json", [POST | changed], "posts") != plain, name
        elif name in ArchivedMedium.__struct_fields__:
            assert read("posts/0001.json", [POST | {"media": [POST["media"][0] | changed]}], "posts") != plain
        else:
            assert read("data/account_settings.json", [changed]), name


# --- on the state machine ------------------------------------------------------------------------------
def test_a_post_has_its_switches_cover_edit_and_pin_before_anybody_sees_it(network, ann, bob):
    choices = Choices(is_covered=True, warning="Spiders", stays_local=True)
    post = network.import_post(
        ann, "a", network.now - DAY_MS, choices=choices, edits=((0, CROP),), comments_off=True,
        reposts_off=True,
    ).post  # fmt: skip
    network.run(ann, PinPost(ann, post, True))
    assert switches_of(network.rows, post) == Switches(True, True, True)
    assert COVERS.get(network.rows, CoverKey(post)) == Cover("Spiders", by_moderators=False)
    assert edit_of(network.medium(ann, network.row(post).media[0].media)) == CROP
    assert pinned(network.rows, ann, bob) == []
    network.start_imported(ann)
    assert pinned(network.rows, ann, bob) == [post]
    outside = ((0, PhotoEdit(crop=(9000, 0, 5000, 5000))),)
    refused("invalid_field", network.import_post, ann, "b", network.now, edits=outside)
    network.run(ann, KeepFromServers(ann))
    assert not may_federate(USERS.get(network.rows, UserKey(ann)))


@pytest.mark.parametrize("is_processed", [False, True])
def test_only_a_highlight_shows_imported_stories(network, ann, bob, cat, is_processed):
    network.run(ann, Follow(ann, bob))
    story, close, post = (
        network.import_post(
            ann, audience, network.now - 1, choices=Choices(draft=True, audience=audience)
        ).post
        for audience in ("followers", "close", "")
    )
    if is_processed:
        network.start_imported(ann)
    refused("invalid_field", network.run, bob, ImportHighlight(bob, "Mine", 0, (story,)))
    assert network.run(ann, ImportHighlight(ann, "Best", close, (story, close, post)))
    assert not network.run(ann, ImportHighlight(ann, "Best", close, (story, close)))
    network.start_imported(ann)
    network.settle()
    network.check()
    [(highlight_id, highlight)] = highlights_of(network.rows, ann)
    assert (highlight.stories, highlight.cover, stories_of(network.rows, ann)) == ((story, close), close, [])
    seen = [
        (one, user)
        for one in (story, close)
        for user in (bob, cat)
        if find_story(network.rows, one, user, network.now)
    ]
    assert seen == [(story, bob)]
    network.run(ann, ImportHighlight(ann, "Other", 0, (close,)))
    network.run(ann, DeleteHighlight(ann, highlight_id))
    network.settle()
    assert network.row(story) is None and network.row(close)
    network.run(ann, DeleteAccount(ann))
    network.settle()
    network.check()
    assert network.row(close) is None


# --- other networks ------------------------------------------------------------------------------------
def test_private_accounts_of_other_networks_are_recognised():
    def instagram(label, value):
        return read(
            "personal_information.json", [{"string_map_data": {label: {"value": value}}}], "profile_user"
        )

    row = '><td colspan="2" class="_a6_q">Private Account<div><div>{}</div></div></td></tr></table>Other'
    status = {"id": "1", "created_at": "2020-01-01T00:00:00Z", "account": {"locked": True}}
    for found in (
        instagram("Private Account", "True"),
        instagram("Privates Konto", "Wahr"),
        read("personal_information.html", [row.format("True")]),
        read("profile.json", [{"username": "a", "biography": "", "private_account": True}], "."),
        read("actor.json", [{"manuallyApprovesFollowers": True}], "."),
        read("pixelfed-statuses.json", [status]),
    ):
        assert found[0].settings == PlannedSettings(private=True)
    assert instagram("Private Account", "False") == instagram("Phone Confirmed", "True") == [PlannedProfile()]
    assert read("personal_information.html", [row.format("False")]) == []
    [blocks] = read("blocked_accounts.csv", ["eve@a.example"])
    assert blocks.settings.blocked == ("eve@a.example",)


def test_blocks_of_instagram_are_read():
    blocked = {"title": "eve", "string_list_data": [{"href": "https://www.instagram.com/_u/eve"}]}
    for [found] in (
        read("connections/blocked_profiles.json", [blocked], "relationships_blocked_users"),
        read("connections.json", [{"blocked_users": {"eve": "2019-01-01T00:00:00"}}], "."),
    ):
        assert found.settings.blocked == ("eve",)


def test_posts_of_other_networks_keep_their_warnings_and_switches():
    at, url = "2020-01-01T00:00:00Z", "https://a.example/a.jpg"
    note = {
        "type": "Note", "id": f"{ME}/1", "published": at, "to": PUBLIC, "attachment": {"url": url},
        "summary": "Spiders", "commentsEnabled": False, "localOnly": True,
    }  # fmt: skip
    status = {
        "id": "1", "created_at": at, "media_attachments": [{"url": url}], "spoiler_text": "Spiders",
        "comments_disabled": True, "local_only": True, "visibility": "group",
    }  # fmt: skip
    posts = [*read("outbox.json", [note], "items"), *read("pixelfed-statuses.json", [status])]
    expected = PostChoices("Spiders", comments_off=True), True, True
    assert [(post.choices, post.sensitive, post.local_only) for post in posts] == [expected] * 2
    assert posts[1].draft


# --- with a node ---------------------------------------------------------------------------------------
@pytest.mark.slow
async def test_what_a_client_would_lose_makes_a_draft(node):
    ada = await node.sign_up("ada")

    async def plan(fields, **options):
        return await planned(ada, [POST | fields], "posts/0001.json", "posts", **options)

    cropped, waiting = {"media": [{"file": "a", "edit": {"turns": 1}}]}, [{"file": "g", "accepted": False}]
    for fields in ({"private": True}, {"members_only": True}, cropped, {"guest_photos": waiting}):
        assert (await plan(fields))["posts"][0]["draft"]
        assert not (await plan(fields, restores=True))["posts"][0]["draft"]
    assert (await plan({"members_only": True}, restores=True))["settings"] == [{"private": True}]
    [hidden] = (await plan({"hidden": True}, restores=True))["posts"]
    assert hidden["draft"] and hidden["source_id"] is None
    later = {"private": True, "draft": True, "publish_at": "2096-01-01T00:00:00Z"}
    own = await plan(later, restores=True, visibility="me")
    assert (own["settings"], own["posts"][0]["publish_at"]) == ([], None)
    file = {"file": (await ada.call("POST", "/v1/imports/files", content=picture()))["file"]}
    post = {
        "key": POST["key"],
        "created_at": POST["created_at"],
        "files": [file],
        "choices": {"private": True},
    }
    [result] = (await ada.call("POST", "/v1/imports/posts", json={"posts": [post]}))["results"]
    assert (await ada.call("GET", f"/v1/posts/{result['post_id']}"))["draft"]


@pytest.mark.slow
async def test_albums_with_one_title_stay_apart_and_in_order(node):
    ada = await node.sign_up("ada")
    post = await ada.post_photo()
    photos = [{"post": f"/p/{post['id']}"}]
    albums = [("everyone", photos), ("me", photos), ("me", photos), ("followers", []), ("close_friends", [])]
    items = [{"title": "Walk", "audience": audience, "photos": photos} for audience, photos in albums]
    plan = await planned(ada, items, "data/albums.json", "", restores=True, visibility="everybody")
    for state in ("imported", "exists"):
        for album in plan["collections"]:
            assert (await ada.call("POST", "/v1/imports/collections", json=album))["state"] == state
    made = (await ada.call("GET", f"/v1/users/{ada.id}/albums"))["albums"]
    assert [(one["audience"], bool(one["cover"])) for one in made] == [(a, bool(p)) for a, p in albums]


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), ("--visibility", "everybody")])
async def test_undated_albums_of_several_batches_stay_apart_and_in_order(
    node, tmp_path, monkeypatch, options
):
    monkeypatch.setattr(import_plan, "ITEMS_MAX", 2)
    titles = ["Summer trip", "Walk", "Summer trip", "Garden", "Summer trip"]
    albums = [
        {"title": title, "text": str(number), "audience": "me", "photos": [{"post": "/p/7"}]}
        for number, title in enumerate(titles)
    ]
    path = packed(tmp_path / "own.zip", OWN | {PHOTO: picture(), "data/albums.json": albums})
    ada = await node.sign_up("ada")
    person = await at_terminal(ada, tmp_path / "home")
    for _ in range(2):
        await typed(person, "import", path, *options)
        made = (await ada.call("GET", f"/v1/users/{ada.id}/albums"))["albums"]
        assert [(album["title"], album["text"], album["date"]) for album in made] == [
            (album["title"], album["text"], "2020-01-01") for album in albums
        ]


@pytest.mark.slow
async def test_albums_keep_their_dates_and_their_order(started_nodes, node):
    ada, eve, moved = [await node.sign_up(name) for name in ("ada", "eve", "moved")]
    await new_album(ada, title="Oldest", date="1998-05-01")
    await send(ada, await new_album(eve, title="Of Eve", open=True, date="2011-01-01"), 1)
    await new_album(ada, title="Newest", date="2005-12-24")
    items = await started_nodes[0].database.with_rows(lambda rows: list(export.albums(rows, int(ada.id))))
    plan = await planned(moved, items, "data/albums.json", "", restores=True, visibility="everybody")
    for album in plan["collections"]:
        await moved.call("POST", "/v1/imports/collections", json=album)
    albums = (await moved.call("GET", f"/v1/users/{moved.id}/albums"))["albums"]
    assert [album["date"] for album in albums] == ["2005-12-24", "2011-01-01", "1998-05-01"]


def halves():
    """A photo whose right half is cropped away."""
    image, file = Image.new("RGB", (64, 48), "blue"), BytesIO()
    image.paste("red", (30, 0, 64, 48))
    image.save(file, "JPEG")
    return file.getvalue()


async def furnished(node, folder):
    """Return the archive of a private account that has made and chosen everything."""
    ada, eve, mia = [await node.sign_up(name) for name in ("ada", "eve", "mia")]
    await ada.call("PATCH", "/v1/users/me", json={"private": True, "bio": "With @mia"})
    await ada.call("POST", f"/v1/users/{eve.id}/block")
    await ada.call("POST", f"/v1/users/{mia.id}/mute")
    crop = await ada.post_photo(halves(), caption="Crop @mia", original_download="true")
    part = {"x": 0, "y": 0, "width": 0.25, "height": 1}
    await ada.call("PUT", f"/v1/media/{crop['media'][0]['id']}/edit", json={"crop": part})
    quiet = await ada.post_photo(picture((1, 2, 3)), caption="Quiet")
    await ada.call(
        "PATCH", f"/v1/posts/{quiet['id']}/switches", json={"comments_off": True, "reposts_off": True}
    )
    async with Visitor(node) as guest:
        await add(guest, await shared(ada, quiet, may_add=True, review=True), picture((7, 8, 9)))
    for post in (quiet, crop):
        await ada.call("PUT", f"/v1/posts/{post['id']}/pin")
    choices = {"title": "Walk", "text": "With @mia", "audience": "close_friends", "order": "newest_first"}
    album = f"/v1/albums/{(await ada.call('POST', '/v1/albums', json=choices))['id']}"
    await ada.call("POST", f"{album}/photos", json={"post_ids": [quiet["id"]]})
    await ada.call(
        "POST", f"{album}/uploads", files={"photo": ("Up.jpg", picture((4, 5, 6)))}, data={"alt": "Upload"}
    )
    await ada.call("PATCH", album, json={"cover_id": quiet["media"][0]["id"]})
    story = await ada.call("POST", "/v1/stories", json={"media_id": await uploaded(ada), "caption": "Story"})
    await node.settled()
    await ada.call("POST", "/v1/highlights", json={"title": "Best", "story_ids": [story["id"]]})
    await ada.call("PATCH", "/v1/users/me/preferences", json={**PREFERENCES, "embedding": None})
    await ada.ask("PATCH", "/v1/users/me/preferences", json={"embedding": False})  # only from level 13 on
    await ada.call("PUT", "/v1/users/me/tag-settings", json={"approve_first": True})
    await ada.call("PATCH", "/v1/settings/messages", json={"read_receipts": False})
    await ada.ask("PUT", "/v1/users/me/picture-search", json={"allowed": False})  # only from level 12 on
    await typed(await at_terminal(ada, folder / "ada"), "export", "--output", folder / "ada.zip")
    return folder / "ada.zip"


PREFERENCES = {
    "license": "CC0-1.0", "show_facts": ["iso"], "original_download": True, "audience": "followers",
    "downloads": "offered", "keep_credits": True, "search_engines": False, "embedding": False,
}  # fmt: skip


def as_released(path):
    """Return a copy of the archive without what version 1.0 did not write."""
    added = {"warning", "hidden", "members_only", "federates", "accepted", "number", "cover", "open", "order"}
    with zipfile.ZipFile(path) as new, zipfile.ZipFile(path.with_name("old.zip"), "w") as old:
        for name in set(new.namelist()) - {"data/account_settings.json"}:
            content = new.read(name)
            if name.endswith(".json"):
                lost = added | (
                    {"private", "comments_off", "reposts_off"} if name.startswith("posts") else set()
                )
                fields = json.loads(
                    content, object_hook=lambda one, lost=lost: {k: one[k] for k in one.keys() - lost}
                )
                content = json.dumps(fields)
            old.writestr(name, content)
    return path.with_name("old.zip")


async def posts_of(user):
    await processed(user)
    posts = (await user.call("GET", f"/v1/users/{user.id}/photos"))["photos"]
    return {post["caption"]: post for post in posts}


@pytest.mark.slow
async def test_a_private_account_comes_back_with_all_its_choices(node, tmp_path, monkeypatch):
    archive = await furnished(node, tmp_path)
    eve, fan = await node.sign_in("eve"), await node.sign_up("fan")
    for name, path in (("new", archive), ("old", as_released(archive))):
        if name == "old":  # as resumable uploads, which are processed before their posts exist
            monkeypatch.setattr(import_archive, "RESUMABLE_BYTES", 0)
            monkeypatch.setattr(import_archive, "BATCH_BYTES", 0)
        user = await node.sign_up(name)
        await fan.follow(user)
        person = await at_terminal(user, tmp_path / name)
        result = await typed(person, "import", path)
        assert set(result["settings"]) == {"private", "blocks", "mutes"} and result["imported"] == 4
        again = await typed(person, "import", path)
        assert [one["state"] for one in again["collections"]] == ["exists"] * 3
        posts, own = await posts_of(user), f"/v1/users/{user.id}"
        crop, quiet = posts["Crop @mia"], f"/v1/posts/{posts['Quiet']['id']}"
        assert (await node.http.get(quiet)).status_code == (await eve.ask("GET", own)).status_code == 404
        assert (await fan.ask("POST", f"{quiet}/comments", json={"text": "Hi"})).status_code == 403
        assert (await fan.call("GET", f"{quiet}/switches"))["reposts_off"]
        assert (await fan.call("GET", f"{quiet}/guest-photos"))["photos"] == []
        assert len((await user.call("GET", f"{quiet}/guest-photos"))["photos"]) == 1
        urls = (await fan.call("GET", f"/v1/posts/{crop['id']}"))["media"][0]["urls"]
        for url in (urls["large"]["jpeg"], urls["thumbnail"]["jpeg"], urls["original"]):
            image = Image.open(BytesIO((await fan.ask("GET", url, follow_redirects=True)).content))
            assert image.convert("RGB").getextrema()[0][1] < 100  # nothing red
        pins = await fan.call("GET", f"{own}/pinned")
        assert [post["caption"] for post in pins["posts"]] == ["Crop @mia", "Quiet"]
        [album] = (await user.call("GET", f"{own}/albums"))["albums"]
        photos = (await user.call("GET", f"/v1/albums/{album['id']}/photos"))["photos"]
        assert [photo["alt"] or photo["caption"] for photo in photos] == ["Upload", "Quiet"]
        reach = (await user.call("GET", f"/v1/albums/{album['id']}"))["reach"]
        assert (photos[0]["name"], reach["reduced"]) == ("Up.jpg", 0)
        assert (
            album["audience"] == "close_friends" and (await fan.call("GET", f"{own}/albums"))["albums"] == []
        )
        [highlight] = (await fan.call("GET", f"{own}/highlights"))["highlights"]
        assert (highlight["title"], (await fan.call("GET", f"{own}/stories"))["stories"]) == ("Best", [])
        me = await user.call("GET", "/v1/users/me")
        assert [one["unlinked_mentions"] for one in (me, album, crop)] == [["mia"]] * 3
        assert (await user.call("GET", "/v1/users/me/tag-settings"))["approve_first"]
        assert not (await user.call("GET", "/v1/settings/messages"))["read_receipts"]
        preferences = await user.call("GET", "/v1/users/me/preferences")
        assert preferences["audience"] == "followers"
        assert (await user.call("GET", "/v1/users/me/picture-search"))["allowed"] == (name == "old")
        if name == "new":
            assert preferences == PREFERENCES | {"file_texts": False}  # It is chosen again for each site.
            assert (album["cover"]["caption"], album["order"]) == ("Quiet", "newest_first")


@pytest.mark.slow
async def test_nothing_is_shown_more_widely_while_a_cluster_is_upgraded(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 9)
    async with running(tmp_path / "node") as node:
        archive, user = await furnished(node, tmp_path), await node.sign_up("new")
        result = await typed(await at_terminal(user, tmp_path / "new"), "import", archive, code=1)
        [failed] = [one for one in result["collections"] if one["state"] == "failed"]
        assert failed["name"] == "highlight Best" and "upgraded" in failed["reason"]
        assert (await user.call("GET", "/v1/users/me"))["private"] and list(await posts_of(user)) == [""]
        [quiet] = [item["post_id"] for item in result["items"] if item["name"] == "Quiet"]
        assert (await user.call("GET", f"/v1/posts/{quiet}/switches"))["comments_off"]


async def test_only_clients_that_know_comment_audiences_get_restricted_comments(node):
    ada = await node.sign_up("ada")
    public = {"username": "ada", "text": "Open", "created_at": POST["created_at"], "own": True}
    comments = [public | {"text": "", "restricted_text": "Secret", "audience": "followers"}, public]

    async def plan(audience, **options):
        item = POST | {"audience": audience, "comments": comments}
        [post] = (await planned(ada, [item], "posts/0001.json", "posts", restores=True, **options))["posts"]
        return [comment["text"] for comment in post["comments"]], "no_restricted_comments" in post["notes"]

    assert await plan("everyone") == (["Open"], True)
    assert await plan("everyone", comment_audiences=True) == (["Secret", "Open"], False)
    assert await plan("followers") == (["Secret", "Open"], False)


@pytest.mark.parametrize("count", [4, 5])
def test_the_report_says_if_quoted_comments_are_left_out(monkeypatch, count):
    monkeypatch.setattr(heliograph, "COMMENTS_MAX", 4)
    comments = [
        {"username": "a", "text": str(number), "created_at": "", "own": number % 2 == 1}
        for number in range(count)
    ]
    [post] = read("posts/0001.json", [POST | {"comments": comments, "comment_count": count}], "posts")
    assert len(post.comments) == 4 and str(count - 1) in post.comments[-1].text
    assert ("older_comments" in post.notes) == (count > 4)


@pytest.mark.slow
async def test_a_full_album_with_long_names_is_imported(node):
    ada = await node.sign_up("ada")
    post_id = (await ada.post_photo())["id"]
    photo = {"by": "ada", "number": 0, "name": "写" * TITLE_MAX, "full_size": True, "guest": "真" * 60}
    photos = [photo | {"post": f"/p/{int(post_id) + (number << 32)}"} for number in range(PHOTOS_MAX)]
    album = {"title": "Full", "owner": "ada", "audience": "me", "photos": photos}
    body = {"path": "data/albums.json", "list": "", "items": [album], "visibility": "everybody"}
    [collection] = (await ada.call("POST", "/v1/imports/plan", json=body))["collections"]
    assert len(collection["items"]) == PHOTOS_MAX
    assert await ada.call("POST", "/v1/imports/collections", json=collection) == {"state": "imported"}
    other = await ada.ask("POST", "/v1/imports/plan", json=body | {"path": "data/pinned.json"})
    assert other.status_code == 413
