"""Fills the other pages of the demo: profiles, stories, messages, an event, a group, albums and contests."""

from datetime import UTC, datetime, timedelta
from importlib.util import find_spec
from io import BytesIO
from typing import Any, Final

import trio
from PIL import Image, ImageOps

from cli.demos.activity import DemoActivity, DemoUser
from cli.demos.contests import hold_contests
from cli.demos.outings import found_group

BIOS: Final = (
    "I run the club and get up early for light.", "Mountains, mostly.", "Film at weekends, digital at work.",
    "Birds and other patient models.", "Streets after the rain.", "Still learning. Be kind.",
)  # fmt: skip
TALK: Final = (
    "Are you coming on Saturday?", "Yes! I’ll bring the long lens.", "Then let’s meet at the bridge at six.",
)  # fmt: skip
STORIES: Final = 5
ALBUM_PHOTOS: Final = 18
PICTURES_FOR_MORE_POSTS: Final = 6  # fewer would be repeated too often
FILM_SIZE: Final = (360, 640)
FILM_RATE: Final = 15
FILM_FRAMES: Final = 45
EVENT_IN: Final = timedelta(days=9)


class DemoClub:
    """`posts` are the complete posts of the demo, as the API shows them."""

    def __init__(
        self, activity: DemoActivity, people: tuple[DemoUser, ...], posts: list[dict[str, Any]]
    ) -> None:
        self._call, self._complete, self._download = activity.call, activity.complete, activity.download
        self._activity, self._people = activity, people
        self._by_id = {person.user.id: person for person in people}
        self._posts = posts
        self._organiser = self._author(posts[1]) if len(posts) > 1 else people[1]

    async def fill(self) -> str:
        """Return the path of a judge's link."""
        films = await self._post_films() if len(self._posts) >= PICTURES_FOR_MORE_POSTS else []
        for number, person in enumerate(self._people):
            await self._call("PATCH", "/v1/users/me", person, json={"bio": BIOS[number % len(BIOS)]})
        for post in self._posts[: len(self._people)]:
            await self._call(
                "PATCH", "/v1/users/me", self._author(post), json={"avatar_media_id": post["media"][0]["id"]}
            )
        await self._tell_stories()
        await self._talk()
        await self._share_album(await self._plan_event())
        await self._react()
        photos = [(self._author(post), post["id"]) for post in self._posts]
        await found_group(self._activity, self._people, photos)
        judge_path = await hold_contests(self._activity, self._people[0], photos)
        for post in self._posts[1:8:2]:
            await self._call("PUT", f"/v1/posts/{post['id']}/save", self._people[0], json={})
        await self._complete(films, [])
        return judge_path

    def _author(self, post: dict[str, Any]) -> DemoUser:
        return self._by_id[post["user"]["id"]]

    async def _post_films(self) -> list[tuple[DemoUser, str, str]]:
        films = []
        for person, post in zip(self._people[1:3], self._posts[1:], strict=False) if find_spec("av") else ():
            # The node's JPEG is upright and readable, whatever the format of the original is.
            picture = await self._download(post["media"][0]["urls"]["large"]["jpeg"])
            data = await trio.to_thread.run_sync(film_of, picture)
            described = {"content_type": "video/mp4", "size": len(data)}
            promise = await self._call("POST", "/v1/media/upload", person, json=described)
            await self._call("PUT", promise["upload_url"], content=data)
            body = {"caption": "A slow look around #quiet", "media_ids": [promise["media_id"]]}
            films.append(
                (person, (await self._call("POST", "/v1/posts", person, json=body))["id"], "a video")
            )
        return films

    async def _tell_stories(self) -> None:
        for post in self._posts[:STORIES]:
            author, body = self._author(post), {"media_id": post["media"][0]["id"], "caption": "Out today"}
            story = await self._call("POST", "/v1/stories", author, json=body)
            await self._call(
                "POST", "/v1/highlights", author, json={"title": "Best of", "story_ids": [story["id"]]}
            )

    async def _talk(self) -> None:
        first, *others = self._people[:4]
        for name, members in ((None, others[:1]), ("Saturday walk", others)):
            body = {"user_ids": [member.user.id for member in members], "name": name}
            conversation = await self._call("POST", "/v1/conversations", first, json=body)
            path = f"/v1/conversations/{conversation['id']}/messages"
            for sender, text in zip((first, members[0], first), TALK, strict=True):
                await self._call("POST", path, sender, json={"text": text})
            for post in self._posts[:1]:
                await self._call(
                    "POST", path, members[-1], json={"text": "Like this?", "post_id": post["id"]}
                )

    async def _plan_event(self) -> str:
        starts = (datetime.now(UTC) + EVENT_IN).replace(hour=17, minute=0, second=0, microsecond=0)
        body = {
            "title": "Blue hour walk", "starts_at": starts.isoformat(), "place": "The old bridge",
            "text": "Two hours along the river. Bring a tripod and warm gloves.", "seats": 12, "hold_s": 0,
            "ends_at": (starts + timedelta(hours=2)).isoformat(),
        }  # fmt: skip
        if len(self._posts) > 1:
            body["post_id"] = self._posts[1]["id"]  # the organiser's photo
        event = await self._call("POST", "/v1/booking/events", self._organiser, json=body)
        path = f"/v1/booking/events/{event['id']}/reservations"
        for person in self._people[-5:]:
            await self._call("POST", path, person, json={"count": 1})
        return str(event["id"])

    async def _share_album(self, event: str) -> None:
        owner = self._organiser
        for title, more, posts in (
            ("Best of the year", {}, self._posts[:ALBUM_PHOTOS]),
            ("Blue hour walk", {"event_id": event}, self._posts[::-3]),
        ):
            album = await self._call(
                "POST", "/v1/albums", owner, json={"title": title, "audience": "everyone", **more}
            )
            path = f"/v1/albums/{album['id']}"
            if not more:
                profile = {"featured_album_id": album["id"], "website": "https://example.org"}
                await self._call("PATCH", "/v1/users/me", owner, json=profile)
            for post in posts:
                if (author := self._author(post)) is not owner:
                    await self._call("PUT", f"{path}/contributors/{author.user.id}", owner)
                await self._call("POST", f"{path}/photos", author, json={"post_ids": [post["id"]]})

    async def _react(self) -> None:
        """Pin posts, tag the first user in some, and repost one."""
        for post in self._posts[1:4]:
            path, author = f"/v1/posts/{post['id']}", self._author(post)
            await self._call("PUT", f"{path}/pin", author)
            tag = {"user_id": self._people[0].user.id, "media_id": post["media"][0]["id"]}
            await self._call("PUT", f"{path}/people", author, json={"people": [tag]})
        for post in self._posts[-1:]:
            other = next(person for person in self._people[3:] if person is not self._author(post))
            await self._call("PUT", f"/v1/posts/{post['id']}/repost", other)


def film_of(picture: bytes) -> bytes:
    """Return an upright video that moves slowly over the picture."""
    import av

    width, height = FILM_SIZE
    with Image.open(BytesIO(picture)) as opened:
        wide = ImageOps.fit(opened.convert("RGB"), (width + 2 * FILM_FRAMES, height))
    file = BytesIO()
    with av.open(file, "w", format="mp4") as out:
        stream = out.add_stream("libx264", rate=FILM_RATE, options={"preset": "veryfast"})
        codec = stream.codec_context
        codec.width, codec.height, codec.pix_fmt = width, height, "yuv420p"
        for left in range(0, 2 * FILM_FRAMES, 2):
            shown = wide.crop((left, 0, left + width, height))
            frame = av.VideoFrame.from_image(shown)
            out.mux(stream.encode(frame))
        out.mux(stream.encode(None))
    return file.getvalue()
