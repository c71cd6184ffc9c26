"""The main pages need few rounds of fetches on a node that holds only partition 0, however long their lists
are. A feature adds its main pages to BUDGETS, and their content to `Club.grow`."""

import itertools
import re

import pytest
from jinja2.runtime import Macro

from cluster.row_cache.exactness import exactness
from node.features.discovery import explorer
from node.features.feeds.merge import Timelines
from node.features.feeds.reader import Feeds
from node.features.library import sheets
from node.web.rendering import Pages
from tests import almost_nothing, late
from tests.node.features.contests.clubs import enter, mark, new_contest
from tests.node.features.discovery.test_search import until
from tests.node.features.library.test_api import change, upload
from tests.node.features.member_groups.groups import new_group
from tests.node.features.stories.test_api import post_story
from tests.node.node_fixture import picture, running

pytestmark = pytest.mark.slow

# People. The shortest lists save rounds, because the same few people are in all of them.
SIZES = (3, 33, 66)  # the others fill one page, and more than two
# With empty caches. In a cluster, the first round is also the confirmation of the session.
BUDGETS = {
    "/v1/feed": 4,
    "/": 5,
    "/api/v1/timelines/home": 4,
    "/p/{post}": 5,
    "/@ada": 5,
    "/@ada/followers": 4,
    "/notifications": 4,
    "/explore": 4,
    "/explore?q=bridge": 4,
    "/explore?q=river": 4,
    "/tags/river": 3,
    "/community": 3,
    "/people": 3,
    "/messages": 4,
    "/albums": 5,
    "/albums?year=2100": 5,
    "/@ada?year=2100": 5,
    "/explore?q=bridge&year=2100": 4,
    "/people?name=a": 5,
    "/albums/{album}": 4,
    "/albums/{album}/hand-over": 4,
    "/albums/{album}/embed": 4,
    "/p/{post}/embed": 3,
    "/messages/{conversation}": 4,
    "/api/v1/notifications": 4,
    "/groups/{section}": 5,
    "/groups/{section}/members": 3,
    "/groups/{section}/contests": 5,
    "/contests": 5,
    "/contests/new": 3,
    "/@ada/awards": 5,
    "/contests/{finished}": 5,
    "/contests/{voting}/marking": 5,
    "/contests/seasons/{season}": 5,
    "/trash": 5,
    "/library": 5,
    "/library?q=img&lens=35mm&year=2020": 6,  # A search reads the texts of the sheets, too.
    "/library?in_no_album=true&sort=uploaded": 5,
    "/library/{photo}": 5,
    "/v1/library?q=img": 6,
}
CAPTION = "A bridge at dusk #river #town"


class Club:
    """Ada, who reads the pages, and people who each add something to all of them."""

    def __init__(self, node, services):
        self._node, self._services, self._numbers = node, services, itertools.count()
        self.size, self.suggested, self._members = 0, [], []

    async def found(self):
        self.ada = ada = await self._sign_up("ada")
        self._photo = (post := await ada.post_photo(caption=CAPTION))["media"][0]["id"]
        self._spare = (await ada.post_photo(picture((1, 2, 3))))["media"][0]["id"]  # for up to 100 posts
        album = await ada.call("POST", "/v1/albums", json={"title": "Walk", "open": True})
        friend, self._stranger = await self._sign_up("friend"), await self._sign_up("stranger")
        await ada.follow(friend), await friend.follow(ada)
        group = await ada.call("POST", "/v1/conversations", json={"user_ids": [friend.id], "name": "Board"})
        self.names = {"post": post["id"], "album": album["id"], "conversation": group["id"], "ada": ada.name}
        self.names["photo"] = self._photo
        self.names["section"] = (await new_group(self._node, ada, joining="open")).id

    async def grow(self, size):
        ada, names = self.ada, self.names
        for number in range(self.size, size):
            self._members.append(user := await self._sign_up("user"))
            post = (await user.post_photo(caption=CAPTION))["id"]
            await user.call(
                "POST", "/v1/posts", json=self._again(await user.call("GET", f"/v1/posts/{post}"))
            )
            own = await ada.call("POST", "/v1/posts", json={"caption": CAPTION, "media_ids": [self._photo]})
            await user.follow(ada)
            await user.call("PUT", f"/v1/groups/{names['section']}/membership")
            await user.call("POST", f"/v1/albums/{names['album']}/photos", json={"post_ids": [post]})
            for liked in (own["id"], names["post"], post):
                await user.call("POST", f"/v1/posts/{liked}/like")
                comment = await user.call("POST", f"/v1/posts/{liked}/comments", json={"text": "Lovely"})
                reply = {"text": f"Thanks, @{user.name}", "reply_to": comment["id"]}
                await ada.call("POST", f"/v1/posts/{liked}/comments", json=reply)
            if number % 3 != 2:  # Explore suggests the others
                await ada.follow(user)
                await user.call("POST", f"/v1/users/{ada.id}/messages", json={"text": "Hello"})
                await post_story(user)
                await self._share_outing(user, number)
            else:
                self.suggested.append(user.id)
            await ada.call("POST", f"/v1/conversations/{names['conversation']}/messages", json={"text": "Hi"})
            await self._trash(post)
            await self._fill_library(number)
        self.size = size
        await self._hold_contests()
        await self._node.settled()
        await until(self._is_indexed)
        await self._services.get(explorer.Explorer).trends.refresh()

    async def _share_outing(self, owner, number):
        """Give Ada's feed a card, with a photo of somebody whom she does not follow."""
        body = {"title": "Outing", "audience": "followers"}
        if number % 2:
            body["group_id"] = self.names["section"]
        album = f"/v1/albums/{(await owner.call('POST', '/v1/albums', json=body))['id']}"
        await owner.call("PUT", f"{album}/contributors/{self._stranger.id}")
        await self._stranger.call("POST", f"{album}/uploads", files={"photo": picture(size=(20 + number, 9))})

    async def _trash(self, cover):
        """Give Ada's trash a draft, and an album whose cover is somebody else's."""
        ada, author = self.ada, self._members[-1]
        draft = await ada.call("POST", "/v1/posts", json={"media_ids": [self._spare], "draft": True})
        await ada.call("POST", "/v1/trash", json={"post_ids": [draft["id"]]})
        album = (await ada.call("POST", "/v1/albums", json={"title": "Old", "open": True}))["id"]
        await author.call("POST", f"/v1/albums/{album}/photos", json={"post_ids": [cover]})
        await ada.call("POST", "/v1/trash", json={"album_ids": [album]})

    async def _fill_library(self, number):
        """Give Ada a photo, which is either in somebody else's album or nowhere."""
        photo = await upload(self.ada, number, taken=f"2020:03:{number % 28 + 1:02} 10:00:00", lens="35mm")
        if number % 2:
            body = {"title": "Harbour", "open": True}
            album = await self._members[-1].call("POST", "/v1/albums", json=body)
            assert not await change(self.ada, [photo["id"]], "add_to_album", album_id=album["id"])

    async def _hold_contests(self):
        organiser = self._members[-1]
        for member in self._members[-3:]:
            await new_contest(member, group_id=self.names["section"])
        judged = {"judging": "judges", "group_id": self.names["section"]}
        for name, step, terms in (
            ("voting", "close", {"judging": "members"}),
            ("finished", "publish", judged),
        ):
            contest = await new_contest(organiser, **terms)
            entries = [await enter(user, contest, "Bridge") for user in (self.ada, *self._members)]
            await organiser.call("POST", f"{contest}/close")
            if terms is judged:  # Ada wins, so her profile has awards.
                await mark(organiser, contest, {entries[0]["id"]: 20})
            shown = await organiser.call("POST", f"{contest}/{step}")
            self.names |= {name: shown["id"], "season": shown["season_id"]}

    def _again(self, post):
        return {"caption": CAPTION, "media_ids": [post["media"][0]["id"]]}

    async def _sign_up(self, name):
        """Partition 0 is left out, because its rows would save rounds by chance."""
        names = (f"{name}{number}" for number in self._numbers)
        return await self._node.sign_up(next(filter(self._services.partition_of_name, names)))

    async def _is_indexed(self):
        found = await self.ada.call("GET", "/v1/search?kind=tags&q=river")
        return [tag["post_count"] for tag in found["tags"]] == [1 + 3 * self.size]

    async def visit(self, page, *, has_all_rows=False):
        """Return a page without its random parts, and its rounds, as on a node that has cached nothing."""
        cache, feeds = self._services.database.row_cache, self._services.get(Feeds)
        for copy in cache.fetcher.copies.values():
            copy.clear()
        feeds.clear_cache()
        feeds._timelines = Timelines()
        headers = {almost_nothing.ALL_ROWS: str(int(has_all_rows))}
        if page.startswith(("/v1/", "/api/")):
            headers["Authorization"] = f"Bearer {self.ada.access_token}"
        else:
            headers["Cookie"] = f"heliograph-session={self.ada.access_token}~"
        path, rounds = page.replace("@ada", "@{ada}").format(**self.names), cache.statistics().rounds
        answer = await self._node.http.get(path, headers=headers)
        assert answer.status_code == 200, f"{page}: {answer.text}"
        text = re.sub(r'((csrf|attempt)" (content|value)="|cursor(=|":)"?)[^"]*', "", answer.text)
        return text, cache.statistics().rounds - rounds


@pytest.fixture
def rendered_guesses(monkeypatch):
    """The templates and macros that were rendered in runs that had guessed."""
    rendered = []

    def watch(kind, name):
        method = getattr(kind, name)

        def watched(*arguments, **named):
            if exactness.is_guess:
                rendered.append(arguments[:2])
            return method(*arguments, **named)

        monkeypatch.setattr(kind, name, watched)

    watch(Macro, "_invoke"), watch(Pages, "page")
    return rendered


async def test_rounds_do_not_grow_with_lists(tmp_path, monkeypatch, started_nodes, rendered_guesses):
    late.switch(False)  # a thousand writes would each wait for it
    if not almost_nothing.IS_ON:
        almost_nothing.install(monkeypatch.setattr)
    monkeypatch.setattr(explorer, "STORE_INTERVAL_S", 3600)  # Explore changes once it has noted a visit
    monkeypatch.setattr(sheets, "SHEET_PHOTOS_MAX", 10)
    rounds = {page: [] for page in BUDGETS}
    async with running(tmp_path / "node") as node:
        node.http.headers[almost_nothing.ALL_ROWS] = "1"  # for the writes
        club = Club(node, started_nodes[0])
        await club.found()
        for size in SIZES:
            await club.grow(size)
            for page in BUDGETS:
                text, count = await club.visit(page)
                assert (text, 0) == await club.visit(page, has_all_rows=True), page
                assert ("day-card" in text) == (page in ("/", "/community"))
                rounds[page].append(count)
        for user_id in club.suggested[3:]:  # above 60, finding the closest ones takes two more rounds
            await club.ada.call("POST", "/v1/follows", json={"followed_id": user_id})
        await node.settled()
        assert (await club.visit("/explore"))[1] <= BUDGETS["/explore"] + 2
    assert not rendered_guesses
    assert not {page: counts for page, counts in rounds.items() if max(counts) > BUDGETS[page]}
    assert not {page: counts for page, counts in rounds.items() if not 0 < counts[-1] <= max(counts[:-1])}
