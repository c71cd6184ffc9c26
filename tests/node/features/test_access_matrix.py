"""One rule decides who is seen where: each relation of two people against each list, page and count."""

import json
import re
from datetime import UTC, datetime, timedelta

import pytest
import trio

from cluster.clock import now_ms
from node.features.weekly_mail import reads as weekly_mail
from tests.node.features.albums.test_uploads import new_album
from tests.node.features.albums.test_videos import send_video
from tests.node.features.federation.peers import actor_of, base_of, federating
from tests.node.features.mastodon.test_statuses import post as post_status
from tests.node.features.picture_search.progress import ALL_MATCH, index_with_tiny_model
from tests.node.features.video.sample_videos import video
from tests.node.node_fixture import SETTLED_TIMEOUT_S, picture, running

# What vic sees of people after these relations. Before, each of them did the same: posted, commented, liked,
# wrote, reacted. vic follows all of them but the first three.
RELATIONS = (
    *("stranger", "closed", "limited", "friend", "private", "kept", "muted", "chosen"),
    *("unchosen", "blocked", "blocking", "suspended", "deleted"),
)
# closed, private: private accounts; limited, kept: limited by moderators; chosen, unchosen: the post is for
# close friends.
SEEN = """
                 stranger closed limited friend private kept muted chosen unchosen
search posts     x        .      .       x      x       x    .     x      .
search people    x        .      .       x      x       x    .     x      x
search comments  x        x      .       x      x       x    .     x      x
search places    x        .      .       x      .       .    .     .      .
suggestions      .        .      .       x      x       x    .     x      x
tag              x        .      .       x      x       x    .     x      .
directory        x        .      .       x      .       .    .     x      x
feed             .        .      .       x      x       x    .     x      .
ranked feed      .        .      .       x      x       x    .     x      .
feed with tag    x        .      .       x      x       x    .     x      .
story row        .        .      .       x      x       x    .     x      x
saved            x        .      .       x      x       x    x     x      .
account          x        x      x       x      x       x    x     x      x
account by name  x        x      x       x      x       x    x     x      x
profile page     x        x      x       x      x       x    x     x      x
grid             x        .      .       x      x       x    x     x      .
post             x        .      .       x      x       x    x     x      .
post page        x        .      .       x      x       x    x     x      .
likes of post    x        .      .       x      x       x    x     x      .
story            .        .      .       x      x       x    x     x      x
highlights       .        .      .       x      x       x    x     x      x
followers of     x        .      .       x      x       x    x     x      x
comments         x        x      .       x      x       x    .     x      x
likes            x        x      .       x      x       x    .     x      x
own comments     x        x      .       x      x       x    x     x      x
own likes        x        x      .       x      x       x    x     x      x
own viewers      x        x      .       x      x       x    x     x      x
followers        x        x      .       x      x       x    x     x      x
following        .        .      .       x      x       x    x     x      x
comment news     x        x      .       x      x       x    .     x      x
like news        x        x      .       x      x       x    .     x      x
follow news      x        x      .       x      x       x    .     x      x
mention news     x        .      .       x      x       x    .     x      .
reaction news    x        x      .       x      x       x    .     x      x
conversations    x        x      x       x      x       x    x     x      x
group members    x        x      x       x      x       x    x     x      x
group messages   x        x      x       x      x       x    x     x      x
# Lists of the whole site suggest posts, so they leave out muted people. Followers keep private and limited
# accounts in them, because they may see those posts anyway.
site feed        x        .      .       x      x       x    .     x      .
place            x        .      .       x      x       x    .     x      .
# These three show what a visitor sees, whoever asks, because feed readers and crawlers pass on what they
# fetch. So they also show muted people and both sides of a block (`FOR_VISITORS`). Hiding them from a reader
# who is signed in would protect nobody: signing out, or a feed reader, would show them again.
atom feed        x        .      .       x      .       .    x     .      .
sitemap people   x        .      .       x      .       .    x     x      x
sitemap posts    x        .      .       x      .       .    x     .      .
# Muting hides what comes unasked. A profile's tab is opened on purpose, like the grid.
tagged posts     x        .      .       x      x       x    x     x      .
# A tag is the author's statement of who is in the photo, like a name in the caption, so muting does not hide
# it. It shows only the name of a private account, whose owner can remove it or ask to approve tags first.
# A limit takes an account out of all that strangers see of other people's posts.
tags of post     x        x      .       x      x       x    x     x      x
# By who reposts. A repost reaches the feeds of followers only, and shows only a public post.
reposts          .        .      .       x      x       x    .     x      x
# The list suggests, so it leaves out muted people, whose albums still open. An album for "everyone" is for
# those who see its owner's posts, and never widens the audience of a photo from a post.
albums           x        .      .       x      x       x    .     x      x
search albums    x        .      .       x      x       x    .     x      x
album            x        .      .       x      x       x    x     x      x
album photos     x        .      .       x      x       x    x     x      .
# An upload has the audience of its album.
upload           x        .      .       x      x       x    x     x      x
upload page      x        .      .       x      x       x    x     x      x
upload post      x        .      .       x      x       x    x     x      x
upload comments  x        .      .       x      x       x    x     x      x
upload likes     x        .      .       x      x       x    x     x      x
album download   x        .      .       x      x       x    x     x      x
single download  x        .      .       x      x       x    x     x      x
search uploads   x        .      .       x      x       x    .     x      x
cards            .        .      .       x      x       x    .     x      x
home page cards  .        .      .       x      x       x    .     x      x
site cards       x        .      .       x      x       x    .     x      x
# By who has uploaded to the friend's public album. A private account gives its upload to that audience.
given uploads    x        x      .       x      x       x    .     x      x
given cards      x        x      .       x      x       x    .     x      x
# The same for events. One tells where its organiser will be and when, so "everyone" means followers if the
# account is private, and a limited account must not reach strangers with events instead of posts.
events           x        .      .       x      x       x    .     x      x
search events    x        .      .       x      x       x    .     x      x
event            x        .      .       x      x       x    x     x      x
event page       x        .      .       x      x       x    x     x      x
event calendar   x        .      .       x      x       x    x     x      x
app home         .        .      .       x      x       x    .     x      .
app public       x        .      .       x      .       .    .     .      .
app tag          x        .      .       x      .       .    .     .      .
app bookmarks    x        .      .       x      x       x    x     x      .
app context      x        x      .       x      x       x    .     x      x
app likes        x        x      .       x      x       x    .     x      x
app status       x        .      .       x      x       x    x     x      .
app history      x        .      .       x      x       x    x     x      .
app statuses     x        .      .       x      x       x    x     x      .
"""
MAILED = """
                 stranger closed limited friend private kept muted chosen unchosen
notifications    x        x      .       x      x       x    .     x      x
albums           x        .      .       x      x       x    .     x      x
events           x        .      .       x      x       x    .     x      x
"""
# The picture search, by words and by an example. Each kind of photo is seen as in a row above.
PICTURES_SEEN = {
    "site": {"quokka": "search posts", "emu": "search uploads", "galah": "given uploads"},
    "opened": {"quokka": "grid", "emu": "upload"},  # a person or an album
}
FOR_VISITORS = ("atom feed", "sitemap people", "sitemap posts")
UNREAD = 9  # conversations: those above with each of them but muted, and the group


def table(text):
    names, *lines = text.strip("\n").splitlines()
    width = names.index("stranger")
    return {
        line[:width].strip(): {
            name for name, mark in zip(names.split(), line[width:].split(), strict=True) if mark == "x"
        }
        for line in lines
        if not line.startswith("#")
    }


async def for_each(names, act):
    """People act at the same time, because each of them mostly waits for messages between partitions."""
    async with trio.open_nursery() as nursery:
        for name in names:
            nursery.start_soon(act, name)


class Cast:
    """vic, his friend and the others, with what each of them has made."""

    def __init__(self, node, vic, friend, people):
        self.node, self.vic, self.friend, self.people = node, vic, friend, people
        self.posts, self.stories, self.albums, self.events = {}, {}, {}, {}
        self.uploads = {}  # the path of an album, and its photo

    async def meet(self):
        """Everybody does the same."""
        vic, friend = self.vic, self.friend
        self.own = await vic.post_photo(picture((1, 1, 1)))
        self.other = await friend.post_photo(picture((1, 1, 2)))
        body = {"media_id": self.own["media"][0]["id"]}
        self.own_story = (await vic.call("POST", "/v1/stories", json=body))["id"]
        await vic.follow(friend)

        async def take_part(name):
            one, number = self.people[name], RELATIONS.index(name)
            await vic.follow(one)
            await one.follow(vic)
            texts = {"caption": f"quokka-{name} #wombat @vic", "location": f"Billabong-{name}"}
            self.posts[name] = post = await one.post_photo(picture((number, 5, 5)), **texts)
            for seen in (self.own, self.other):
                path = f"/v1/posts/{seen['id']}"
                await one.call("POST", f"{path}/comments", json={"text": f"numbat-{name}"})
                await one.call("POST", f"{path}/like")
            body = {"media_id": post["media"][0]["id"]}
            self.stories[name] = (await one.call("POST", "/v1/stories", json=body))["id"]
            reaction = {"reaction": "🔥"}
            await one.call("PUT", f"/v1/stories/{self.own_story}/reaction", json=reaction)
            await one.call("POST", f"/v1/users/{vic.id}/messages", json={"text": f"hello-{name}"})
            await vic.call("PUT", f"/v1/posts/{post['id']}/save", json={})

        await for_each(self.people, take_part)
        members = [friend.id, *(one.id for one in self.people.values())]
        group = await vic.call("POST", "/v1/conversations", json={"user_ids": members, "name": "all"})
        self.group = f"/v1/conversations/{group['id']}"
        await self.node.settled()

        async def write(name):
            one = self.people[name]
            await one.call("POST", f"{self.group}/messages", json={"text": f"group-{name}"})
            body = {"title": "Best", "story_ids": [self.stories[name]]}
            await one.call("POST", "/v1/highlights", json=body)

        await for_each(self.people, write)

    async def share(self):
        """Everybody is tagged, tags the friend, reposts, and makes an album and an event."""
        outsider = await self.node.sign_up("outsider")
        starts = (datetime.now(UTC) + timedelta(days=1)).isoformat()
        await self.tag(self.friend, self.other, self.people.values())

        async def contribute(name):
            one, number = self.people[name], RELATIONS.index(name)
            await self.tag(one, self.posts[name], [self.friend])
            await one.call(
                "PUT", f"/v1/posts/{(await outsider.post_photo(picture((number, 6, 6))))['id']}/repost"
            )
            album = await one.call("POST", "/v1/albums", json={"title": f"album-{name}"})
            self.albums[name] = path = f"/v1/albums/{album['id']}"
            await one.call("POST", f"{path}/photos", json={"post_ids": [self.posts[name]["id"]]})
            path = f"/albums/{(await one.call('POST', '/v1/albums', json={'title': 'dingo'}))['id']}"
            files = {"photo": picture((9 * number, 70, 7))}
            upload = await one.call("POST", f"/v1{path}/uploads", files=files, data={"caption": "emu"})
            self.uploads[name] = path, upload
            shared = await self.friend.call("POST", "/v1/albums", json={"title": "Shared", "open": True})
            given = {"files": {"photo": picture((9 * number, 170, 7))}, "data": {"caption": "galah"}}
            await one.call("POST", f"/v1/albums/{shared['id']}/uploads", **given)
            event = {"title": f"walk-{name}", "starts_at": starts, "seats": 2}
            self.events[name] = (await one.call("POST", "/v1/booking/events", json=event))["id"]

        await for_each(self.people, contribute)

    async def tag(self, author, post, people):
        tags = [{"user_id": one.id, "media_id": post["media"][0]["id"]} for one in people]
        await author.call("PUT", f"/v1/posts/{post['id']}/people", json={"people": tags})

    async def part(self):
        """The relations begin."""
        vic, people, admin = self.vic, self.people, self.node.admin
        for name in ("stranger", "closed", "limited"):
            await vic.call("DELETE", f"/v1/follows/{people[name].id}")
        for name in ("closed", "private"):
            await people[name].call("PATCH", "/v1/users/me", json={"private": True})
        await vic.call("POST", f"/v1/users/{people['muted'].id}/mute")
        await vic.call("POST", f"/v1/users/{people['blocked'].id}/block")
        await people["blocking"].call("POST", f"/v1/users/{vic.id}/block")
        await people["chosen"].call("POST", f"/v1/users/{vic.id}/close-friend")
        for name in ("chosen", "unchosen"):
            path = f"/v1/posts/{self.posts[name]['id']}"
            await people[name].call("PATCH", path, json={"audience": "close_friends"})
        for name in ("limited", "kept"):
            report = {"kind": "user", "id": people[name].id, "category": "spam"}
            await self.friend.call("POST", "/v1/reports", json=report)
        await self.node.settled()
        for case in (await admin.get("/v1/admin/cases")).json()["cases"]:
            decision = {"actions": ["limit"], "reason": "spam"}
            path = f"/v1/admin/cases/{case['id']}/decide"
            assert (await admin.post(path, json=decision)).status_code == 200
        for name, action in (("suspended", "suspend"), ("deleted", "delete")):
            path = f"/v1/admin/accounts/{people[name].id}/{action}"
            assert (await admin.post(path, json={"reason": "spam"})).is_success
        await self.node.settled()

    def named_in(self, found):
        text = json.dumps(found)
        return {
            name
            for name, one in self.people.items()
            if f'"{one.id}"' in text or f'zz_{name}"' in text or f"-{name}" in text
        }

    async def lists(self):
        """Pairs (row of the table, what vic gets)."""
        get, own, other = self.get, f"/v1/posts/{self.own['id']}", f"/v1/posts/{self.other['id']}"
        searches = {"posts": "quokka", "people": "zz", "comments": "numbat", "places": "billabong"}
        for kind, text in searches.items():
            yield f"search {kind}", (await get("/v1/search", q=text, kind=kind))[kind]
        yield "suggestions", await get("/v1/search/suggestions", q="zz_")
        yield "tag", await get("/v1/tags/wombat/posts")
        yield "directory", await get("/v1/users")
        yield "feed", await self.feed(reposts=False)
        yield "reposts", await self.feed(reposts=True)
        home = await get("/api/v1/timelines/home", limit=40)
        yield "app home", [status for status in home if not status["reblog"]]
        yield "app public", await get("/api/v1/timelines/public", limit=40)
        yield "app tag", await get("/api/v1/timelines/tag/wombat")
        yield "app bookmarks", await get("/api/v1/bookmarks")
        yield "app context", await get(f"/api/v1/statuses/{self.other['id']}/context")
        yield "app likes", await get(f"/api/v1/statuses/{self.other['id']}/favourited_by")
        yield "site feed", await get("/v1/community", limit=100)
        yield "place", [await get(f"/v1/places/Billabong-{name}/posts") for name in RELATIONS]
        yield "tagged posts", await get(f"/v1/users/{self.friend.id}/tagged")
        yield "tags of post", await get(f"{other}/people")
        profiles, posts = [
            (await self.vic.ask("GET", f"/sitemap.xml?page={kind}-1")).text for kind in ("people", "posts")
        ]
        yield "sitemap people", [one.id for name, one in self.people.items() if f"/@zz_{name}<" in profiles]
        yield (
            "sitemap posts",
            [self.people[name].id for name, post in self.posts.items() if post["id"] in posts],
        )
        yield "albums", [album["owner"] for album in (await get("/v1/albums", limit=100))["albums"]]
        yield "search uploads", await get("/v1/search", q="emu")
        yield "given uploads", await get("/v1/search", q="galah")
        yield "search events", await get("/v1/search", q="walk", kind="events")
        yield "cards", await self.cards("/v1/feed", "dingo")
        yield "site cards", await self.cards("/v1/community", "dingo")
        yield "given cards", await self.cards("/v1/feed", "Shared")
        html = await self.home_pages()
        yield "home page cards", [f"-{name}" for name, (path, _) in self.uploads.items() if path in html]
        yield "search albums", await get("/v1/search", q="dingo", kind="albums")
        yield "events", await get("/v1/booking/events")
        yield "ranked feed", await get("/v1/feed", order="ranked")
        await self.vic.call("POST", "/v1/tags/wombat/follow")
        yield "feed with tag", await self.feed(reposts=False)
        yield "story row", await get("/v1/stories")
        yield "saved", await get("/v1/saved")
        yield "comments", await get(f"{other}/comments")
        yield "likes", await get(f"{other}/likes")
        yield "own comments", await get(f"{own}/comments")
        yield "own likes", await get(f"{own}/likes")
        yield "own viewers", await get(f"/v1/stories/{self.own_story}/viewers")
        yield "followers", await get(f"/v1/users/{self.vic.id}/followers")
        yield "following", await get(f"/v1/users/{self.vic.id}/following")
        news = (await get("/v1/notifications", limit=100))["notifications"]
        for kind in ("comment", "like", "follow", "mention", "story_reaction"):
            name = kind.removeprefix("story_")
            yield f"{name} news", [one["user"] for one in news if one["type"] == kind]
        talks = (await get("/v1/conversations"))["conversations"]
        yield "conversations", [one for one in talks if not one["is_group"]]
        yield "group members", [one["members"] for one in talks if one["is_group"]]
        yield "group messages", await get(f"{self.group}/messages")

    async def feed(self, reposts):
        posts = (await self.get("/v1/feed", limit=100))["posts"]
        return [post for post in posts if ((post.get("reason") or {}).get("type") == "repost") == reposts]

    async def cards(self, feed, title):
        pages = [await self.get(feed, cards="true")]
        while cursor := pages[-1]["next_cursor"]:
            pages.append(await self.get(feed, cards="true", cursor=cursor))
        return [card for page in pages for card in page["cards"] if card["title"] == title]

    async def home_pages(self):
        pages = [(await self.vic.ask("GET", "/")).text]
        while older := re.search(r'older" href="([^"]+)', pages[-1]):
            pages.append((await self.vic.ask("GET", older[1])).text)
        return "".join(pages)

    def get(self, path, **query):
        return self.vic.call("GET", path, params=query)

    async def pages(self, name):
        """Pairs (row of the table, whether vic gets it)."""
        user, post, story = self.people[name].id, self.posts[name]["id"], self.stories[name]
        album, upload = self.uploads[name]
        for row, path in {
            "account": f"/v1/users/{user}",
            "account by name": f"/v1/users/by-name/zz_{name}",
            "profile page": f"/@zz_{name}",
            "grid": f"/v1/users/{user}/photos",
            "post": f"/v1/posts/{post}",
            "app status": f"/api/v1/statuses/{post}",
            "app history": f"/api/v1/statuses/{post}/history",
            "app statuses": f"/api/v1/accounts/{user}/statuses?tagged=wombat",
            "post page": f"/p/{post}",
            "likes of post": f"/v1/posts/{post}/likes",
            "story": f"/v1/stories/{story}",
            "highlights": f"/v1/users/{user}/highlights",
            "followers of": f"/v1/users/{user}/followers",
            "atom feed": f"/@zz_{name}/feed.atom",
            "album": self.albums[name],
            "album photos": f"{self.albums[name]}/photos",
            "upload": f"/v1{album}/photos/{upload['id']}",
            "upload page": f"{album}/{upload['id']}",
            "upload post": f"/v1/posts/{upload['post_id']}",
            "upload comments": f"/v1/posts/{upload['post_id']}/comments",
            "upload likes": f"/v1/posts/{upload['post_id']}/likes",
            "album download": f"/v1{album}/download",
            "single download": f"/v1{album}/photos/{upload['id']}/download",
            "event": f"/v1/booking/events/{self.events[name]}",
            "event page": f"/events/{self.events[name]}",
            "event calendar": f"/v1/booking/events/{self.events[name]}/calendar",
        }.items():
            answer = await self.vic.ask("GET", path)
            is_empty = answer.content in (b"[]", b'{"highlights":[]}', b'{"photos":[],"next_cursor":null}')
            is_empty |= row == "atom feed" and b"<entry" not in answer.content
            yield row, answer.status_code == 200 and not is_empty


async def test_each_relation_decides_in_the_same_way_everywhere(tmp_path, started_nodes, monkeypatch):
    monkeypatch.setattr(weekly_mail, "SHOWN_MAX", 200)
    async with running(tmp_path / "node") as node:
        cast, [services] = await check_matrix(node), started_nodes
        mail = await services.database.with_rows(
            lambda rows: weekly_mail.weekly_content(
                rows, range(services.partitions), int(cast.vic.id), now_ms()
            )
        )
    assert {row: cast.named_in(getattr(mail, row)) for row in table(MAILED)} == table(MAILED)


@pytest.mark.slow
async def test_a_video_in_an_album_has_the_rights_of_a_photo(node, tmp_path):
    cast, clip, paths = await new_cast(node), video(tmp_path / "clip.mp4", (160, 90), 1, 5).read_bytes(), {}
    for name, author in cast.people.items():
        album = await new_album(author, title="Clips")
        sent = await send_video(author, album, clip)
        slide = f"{album}/photos/{sent['id']}"
        urls = (await cast.get(slide))["photo"]["video"]  # signed while vic still sees all
        paths[name] = slide, f"{slide}/download", f"/p/{sent['post_id']}", urls["hls"], urls["dash"]
    await cast.part()
    for name in RELATIONS:
        statuses = {(await cast.vic.ask("GET", path)).status_code for path in paths[name]}
        assert statuses == {200 if name in table(SEEN)["upload"] else 404}, name
    assert cast.named_in(await cast.cards("/v1/feed", "Clips")) == table(SEEN)["cards"]


@pytest.mark.slow
async def test_both_picture_searches_find_what_each_relation_sees(tmp_path):
    async with running(tmp_path / "node", *ALL_MATCH) as node:
        cast, seen = await new_cast(node), table(SEEN)
        await cast.share()
        await node.settled()
        await index_with_tiny_model(node, tmp_path / "model")

        async def pictures(path):
            return (await cast.vic.ask("GET", f"{path}&limit=100")).json().get("pictures", [])

        def check(matches, where):
            for word, row in PICTURES_SEEN[where].items():
                posts = [match["post"] for match in matches if word in match["post"]["caption"]]
                assert cast.named_in(posts) == seen[row], word

        described = "/v1/search?kind=pictures&q=heron"
        assert cast.named_in(await pictures(described)) == set(RELATIONS)
        await cast.part()
        check(await pictures(described), "site")
        check(await pictures(f"/v1/posts/{cast.own['id']}/similar?"), "site")
        albums = [*cast.albums.values(), *(path for path, _ in cast.uploads.values())]
        for filters in (
            [f"user_id={user.id}" for user in cast.people.values()],
            [f"album_id={path.rpartition('/')[2]}" for path in albums],
        ):
            check([match for only in filters for match in await pictures(f"{described}&{only}")], "opened")
        for name in RELATIONS:
            for row, post in (("post", cast.posts[name]["id"]), ("upload", cast.uploads[name][1]["post_id"])):
                answer = await cast.vic.ask("GET", f"/v1/posts/{post}/similar")
                assert answer.status_code == (200 if name in seen[row] else 404), (name, row)


async def new_cast(node):
    people = {name: await node.sign_up(f"zz_{name}") for name in RELATIONS}
    cast = Cast(node, await node.sign_up("vic"), await node.sign_up("friend_of_vic"), people)
    await cast.meet()
    return cast


async def check_matrix(node):
    cast = await new_cast(node)
    await cast.share()
    with trio.fail_after(SETTLED_TIMEOUT_S):  # until the index has followed
        kinds = {"quokka": "posts", "emu": "posts", "galah": "posts", "dingo": "albums", "walk": "events"}
        for text, kind in kinds.items():
            while len((await cast.get("/v1/search", q=text, kind=kind))[kind]) < len(RELATIONS):
                await trio.sleep(0.05)
    await cast.part()
    found = {row: cast.named_in(content) async for row, content in cast.lists()}
    for name in RELATIONS:
        async for row, is_seen in cast.pages(name):
            found.setdefault(row, set()).update({name} if is_seen else ())
    expected = table(SEEN)
    for row in FOR_VISITORS:
        expected[row] |= {"blocked", "blocking"}
    wrong = {row: (names ^ expected[row]) for row, names in found.items() if names != expected[row]}
    assert not wrong and found.keys() == expected.keys()
    assert (await cast.vic.call("GET", "/v1/conversations"))["unread"] == UNREAD
    return cast


# --- restricted comments -------------------------------------------------------------------------------
# Who reads a comment after its post was opened, by the audience for which it was written. The writer and the
# former friend were close friends then, and follow no more.
COMMENT_READERS = {
    "followers": {"owner", "writer", "chosen", "fan"},
    "close_friends": {"owner", "writer", "chosen"},
    "private account": {"owner", "writer", "chosen", "fan"},
}


async def comment_reads(ask, post, comment, writer):
    """Pairs (path, whether the response shows the comment)."""
    status = f"/api/v1/statuses/{comment}"
    for path in (
        *(f"/v1/posts/{post}/{part}" for part in ("comments", "threads")),
        *(f"/p/{post}", f"/p/{post}/comments/{comment}"),
        *(status, f"{status}/history", f"/api/v1/statuses/{post}/context"),
        f"/api/v1/accounts/{writer}/statuses",
    ):
        yield path, "numbat" in (await ask("GET", path)).text
    for path in (f"/v1/posts/{post}/comments/{comment}/replies", f"{status}/context"):
        yield path, "bilby" in (await ask("GET", path)).text
    yield "app likes", (await ask("GET", f"{status}/favourited_by")).is_success


async def comment_uses(user, post, comment):
    """The same for what needs an account. A write counts unless the comment is said not to exist."""
    status, own = f"/api/v1/statuses/{comment}", f"/v1/comments/{comment}"
    link = f"{base_of(user.node)}/p/{post}%23comment-{comment}"
    for path in ("/v1/feed?comments=true", "/", f"/api/v2/search?resolve=true&q={link}"):
        yield path, "numbat" in (await user.ask("GET", path)).text
    yield "search", bool((await user.call("GET", "/v1/search?q=numbat&kind=comments"))["comments"])
    requests = [
        ("GET", f"{status}/source", None),
        ("POST", f"{own}/like", None),
        ("POST", f"{status}/favourite", None),
        ("PATCH", own, {"text": "numbat again"}),
        ("POST", f"/v1/posts/{post}/comments", {"text": "Yes", "reply_to": comment}),
        ("POST", "/api/v1/statuses", {"status": "Yes", "in_reply_to_id": comment, "visibility": "private"}),
    ]
    if user.name not in ("owner", "writer"):
        report = {"kind": "comment", "id": comment, "category": "spam"}
        requests += [("DELETE", own, None), ("POST", "/v1/reports", report)]
        for path in ("/v1/notifications", "/api/v1/notifications"):
            yield path, "numbat" in (await user.ask("GET", path)).text
    for method, path, body in requests:
        yield f"{method} {path}", (await user.ask(method, path, json=body)).status_code != 404


@pytest.mark.slow
@pytest.mark.parametrize("audience", COMMENT_READERS)
async def test_a_restricted_comment_keeps_its_readers_in_all_protocols(tmp_path, audience):
    async with federating(tmp_path, peers=2) as (node, peer, other):
        remote_fan, remote_stranger = peer.actor("sam"), other.actor("tom")
        post, comment, people = await opened_post(node, audience, remote_fan)
        wrong = []
        for name, user in (*people.items(), ("visitor", None)):
            ask = user.ask if user else node.http.request
            results = [pair async for pair in comment_reads(ask, post, comment, people["writer"].id)]
            results += [pair async for pair in comment_uses(user, post, comment)] if user else []
            wrong += [
                (name, row) for row, is_seen in results if is_seen != (name in COMMENT_READERS[audience])
            ]
        assert not wrong

        url = f"{base_of(node)}/ap/comments/{comment}"
        assert (await remote_fan.get(node, url)).is_success == ("fan" in COMMENT_READERS[audience])
        assert (await remote_stranger.get(node, url)).status_code == 404
        assert (await node.http.get(url, headers={"Accept": "application/activity+json"})).status_code == 404
        replies = await remote_stranger.get(node, f"{base_of(node)}/ap/posts/{post}/replies?after=0")
        assert replies.json()["items"] == []
        before = await people["owner"].call("GET", f"/v1/posts/{post}/comments")
        for kind, subject in (("Like", url), ("Create", remote_stranger.note(inReplyTo=url))):
            await remote_stranger.post(node, remote_stranger.activity(kind, subject))
        await node.settled()
        assert await people["owner"].call("GET", f"/v1/posts/{post}/comments") == before


async def opened_post(node, audience, remote_fan):
    """Return the ids of a post that is public by now and of its restricted comment, and the people."""
    names = "owner", "writer", "chosen", "former", "fan", "stranger"
    people = {name: await node.sign_up(name) for name in names}
    owner, writer, is_private = people["owner"], people["writer"], audience == "private account"
    await remote_fan.send(node, "Follow", actor_of(node, owner))
    for name in ("writer", "chosen", "former", "fan"):
        await people[name].follow(owner)
        if name != "fan":
            await owner.call("POST", f"/v1/users/{people[name].id}/close-friend")
    await owner.call("PATCH", "/v1/users/me", json={"private": is_private})
    post = (await owner.post_photo(audience="everyone" if is_private else audience))["id"]
    text = "numbat @chosen @former @fan @stranger"
    comment = (await writer.call("POST", f"/v1/posts/{post}/comments", json={"text": text}))["id"]
    await owner.call("PATCH", "/v1/users/me", json={"private": False})
    await owner.call("PATCH", f"/v1/posts/{post}", json={"audience": "everyone"})
    await writer.call("POST", "/api/v1/statuses", json={"status": "bilby", "in_reply_to_id": comment})
    for name in ("writer", "former", "stranger"):  # a repost brings the post into their feeds
        await people[name].follow(people["fan"])
    await people["fan"].call("PUT", f"/v1/posts/{post}/repost")
    await node.settled()
    for name in ("writer", "former"):
        assert "numbat" in (await people[name].ask("GET", "/v1/feed?comments=true")).text  # fills caches
        await people[name].call("DELETE", f"/v1/follows/{owner.id}")
    await node.settled()
    with trio.fail_after(SETTLED_TIMEOUT_S):  # until the index has followed
        while not (await owner.call("GET", "/v1/search?q=numbat&kind=comments"))["comments"]:
            await trio.sleep(0.05)
    return post, comment, people


# --- direct statuses -----------------------------------------------------------------------------------
# All of them follow the sender, and all but the last two were in the group when the message was sent.
MESSAGE_RELATIONS = (
    "member",
    "muting",
    "left",
    "removed",
    "blocking",
    "blocked",
    "cleared",
    "hiding",
    "later",
    "fan",
)
MESSAGE_READERS = {"member", "muting"}


async def message_uses(ask, group, message):
    """Pairs (request, whether it shows the message, or admits that it exists)."""
    status, own = f"/api/v1/statuses/{message}", f"/v1/conversations/{group}/messages"
    for path in (
        *(status, f"{status}/source", f"{status}/history", own, f"{own}/{message}", f"/messages/{group}"),
        *(f"/api/v1/{name}" for name in ("conversations", "favourites", "bookmarks")),
    ):
        yield path, "quokka" in (await ask("GET", path)).text
    verbs = ("favourite", "bookmark", "mute", "reblog", "pin")
    for method, path, body in (
        *(("GET", f"{status}/{part}", None) for part in ("context", "favourited_by", "reblogged_by")),
        *(("POST", f"{status}/{undo}{verb}", None) for verb in verbs for undo in ("", "un")),
        *(("PUT", status, {"status": "Mine"}), ("DELETE", status, None)),
        ("POST", "/api/v1/statuses", {"status": "Yes", "in_reply_to_id": message, "visibility": "public"}),
    ):
        yield f"{method} {path}", (await ask(method, path, json=body)).status_code not in (401, 404)


@pytest.mark.slow
async def test_a_direct_status_is_only_for_the_members_who_see_its_message(node):
    sender, people = (
        await node.sign_up("sender"),
        {name: await node.sign_up(name) for name in MESSAGE_RELATIONS},
    )
    for user in people.values():
        await user.follow(sender)
    text = " @".join(("quokka", *MESSAGE_RELATIONS[:-2]))
    sent = await post_status(sender, status=text, visibility="direct")
    message, group, photos = sent["id"], sent["url"].rpartition("/")[2], {}
    for name in MESSAGE_RELATIONS[:-2]:
        for verb in ("favourite", "bookmark"):
            status = await people[name].call("POST", f"/api/v1/statuses/{message}/{verb}")
        photos[name] = status["media_attachments"][0]["preview_url"]
    own = f"/v1/conversations/{group}"
    await people["muting"].call("POST", f"/api/v1/accounts/{sender.id}/mute")
    await people["left"].call("DELETE", f"{own}/members/{people['left'].id}")
    await sender.call("DELETE", f"{own}/members/{people['removed'].id}")
    await people["blocking"].call("POST", f"/api/v1/accounts/{sender.id}/block")
    await sender.call("POST", f"/api/v1/accounts/{people['blocked'].id}/block")
    await people["cleared"].call("DELETE", f"/api/v1/conversations/{group}")
    await people["hiding"].call("DELETE", f"{own}/messages/{message}?for=me")
    await sender.call("POST", f"{own}/members", json={"user_ids": [people["later"].id]})
    await node.settled()

    asks = {name: user.ask for name, user in people.items()} | {"visitor": node.http.request}
    wrong = []
    for name, ask in asks.items():
        results = [pair async for pair in message_uses(ask, group, message)]
        results += [("photo", (await node.http.get(photos[name])).is_success)] if name in photos else []
        wrong += [(name, row) for row, is_seen in results if is_seen != (name in MESSAGE_READERS)]
        report = await ask("POST", "/api/v1/reports", json={"account_id": sender.id, "status_ids": [message]})
        assert report.is_success == (name in (*MESSAGE_READERS, "blocking", "hiding")), name
    assert not wrong
    answer = await people["member"].call(
        "POST", "/api/v1/statuses", json={"status": "Yes", "in_reply_to_id": message}
    )
    for name, ask in asks.items():
        for path in (f"/api/v1/statuses/{answer['id']}{part}" for part in ("", "/context")):
            assert (message in (await ask("GET", path)).text) == (name in MESSAGE_READERS), (name, path)


@pytest.mark.slow
async def test_only_the_server_of_its_recipient_gets_a_direct_status_until_it_is_deleted(tmp_path):
    async with federating(tmp_path, peers=2) as (node, peer, other):
        ada, sam, tom = await node.sign_up("ada"), peer.actor("sam"), other.actor("tom")
        for actor in (sam, tom):
            await actor.send(node, "Follow", actor_of(node, ada))
        sent = await post_status(ada, status=f"@{sam.handle} quokka", visibility="direct")
        status = f"/api/v1/statuses/{sent['id']}"
        url = f"{base_of(node)}/ap/messages/{sent['url'].rpartition('/')[2]}/{sent['id']}"
        (photo,) = (await sam.get(node, url)).json()["attachment"]
        assert (await node.http.get(photo["url"])).is_success
        assert (await tom.get(node, url)).status_code == (await node.http.get(url)).status_code == 404
        assert (
            await ada.ask("PUT", status, json={"status": "It would keep the old text"})
        ).status_code == 422
        await ada.call("DELETE", status)
        assert (
            (await sam.get(node, url)).status_code == (await node.http.get(photo["url"])).status_code == 404
        )
