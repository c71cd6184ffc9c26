"""The users of the demo, who sign up, follow, post, like and comment through the API."""

import random
from collections.abc import Callable
from typing import Any, Final, NamedTuple

import httpx
import trio
from rich.progress import Progress, TaskID

from cli.client.admin_client import failure
from cli.client.api_client import ShortUser
from cli.client.output import Failure

PEOPLE: Final = (
    "ada", "bruno", "chiara", "dmitri", "elif", "farid", "greta", "hana", "imre", "joana", "kofi", "lena",
)  # fmt: skip
PASSWORD: Final = "demo-password"
FOLLOWS_EACH: Final = 7
LIKES: Final = (2, 8)  # per post: minimum and maximum
COMMENTS_MAX: Final = 2  # per post
CAPTIONS: Final = (
    "Morning light #sunrise", "On the way home", "Nobody around #quiet", "After the rain",
    "The long road #hills", "Found this by chance", "Blue hour #dusk", "Worth getting up for",
    "Again and again #favourite",
)  # fmt: skip
PLACES: Final = ("The old bridge", "", "Aizkorri", "Lake Walchen", "")
WORDS: Final = (
    "Lovely!",
    "Where is this?",
    "What a light.",
    "I was there last year.",
    "This one is my favourite.",
)
SEED: Final = 12
PUBLISH_TIMEOUT_S: Final = 300.0  # for the variants of one photo, including its three tries
POLL_INTERVAL_S: Final = 0.1


class DemoPhoto(NamedTuple):
    """A picture to post. It is read or drawn only when needed, because a folder of photos is large."""

    title: str
    read: Callable[[], bytes]
    source: str = "a drawing"  # names the picture if it is refused


class DemoUser(NamedTuple):
    user: ShortUser
    access_token: str

    @property
    def headers(self) -> dict[str, str]:
        return {"Authorization": f"Bearer {self.access_token}"}


class DemoActivity:
    """The twelve users, who act through the API. SEED determines their actions."""

    def __init__(self, client: httpx.AsyncClient, bar: Progress, task: TaskID) -> None:
        self._client = client
        self._bar = bar
        self._task = task
        self._rng = random.Random(SEED)

    async def sign_up(self) -> tuple[DemoUser, ...]:
        people = []
        for name in PEOPLE:
            account = {"username": name, "password": PASSWORD, "display_name": name.capitalize()}
            answer = await self.call("POST", "/v1/users", json=account)
            user = answer["user"]
            person = DemoUser(
                ShortUser(user["id"], user["username"], user["display_name"]), answer["access_token"]
            )
            people.append(person)
            self._bar.advance(self._task)
        return tuple(people)

    async def follow(self, people: tuple[DemoUser, ...]) -> None:
        self._bar.update(self._task, description="following")
        for person in people:
            others = [other for other in people if other is not person]
            # The first user, whom the demo suggests, follows those with stories and videos.
            followed = (
                others[:FOLLOWS_EACH] if person is people[0] else self._rng.sample(others, FOLLOWS_EACH)
            )
            for other in followed:
                await self.call("POST", "/v1/follows", person, json={"followed_id": other.user.id})
            self._bar.advance(self._task)

    async def post(
        self, people: tuple[DemoUser, ...], pictures: list[DemoPhoto]
    ) -> tuple[list[tuple[DemoUser, str, str]], list[str]]:
        """Post the pictures; return the posts as (author, id, source), and the reasons for refused ones."""
        self._bar.update(self._task, description="posting")
        posts: list[tuple[DemoUser, str, str]] = []
        left_out: list[str] = []
        for number, picture in enumerate(pictures):
            author = people[number % len(people)]
            caption, location = self._rng.choice(CAPTIONS), PLACES[number % len(PLACES)]
            form = {"caption": caption, "alt": picture.title, "location": location}
            try:
                # In a thread, because the node runs in this one.
                files = {"photo": await trio.to_thread.run_sync(picture.read)}
                answer = await self.call("POST", "/v1/photos", author, files=files, data=form)
                posts.append((author, answer["photo_id"], picture.source))
            except (OSError, Failure) as error:
                left_out.append(f"{picture.source}: {error}")
            self._bar.advance(self._task)
        return posts, left_out

    async def complete(
        self, posts: list[tuple[DemoUser, str, str]], left_out: list[str]
    ) -> list[dict[str, Any]]:
        """Wait until all posts are processed; return the visible ones."""
        shown = []
        for author, post, source in posts:
            status, seen = "processing", {}
            with trio.move_on_after(PUBLISH_TIMEOUT_S):
                while status not in ("complete", "failed"):
                    seen = await self.call("GET", f"/v1/posts/{post}", author)
                    status = seen["upload_status"]
                    if status not in ("complete", "failed"):
                        await trio.sleep(POLL_INTERVAL_S)
            if status == "complete":
                shown.append(seen)
            else:
                left_out.append(f"{source}: {seen.get('failure') or status}")
        return shown

    async def like_and_comment(self, people: tuple[DemoUser, ...], posts: list[str]) -> None:
        self._bar.update(self._task, description="liking, commenting")
        for post in posts:
            for person in self._rng.sample(people, self._rng.randint(*LIKES)):
                await self.call("POST", f"/v1/posts/{post}/like", person)
            for person in self._rng.sample(people, self._rng.randint(0, COMMENTS_MAX)):
                words = {"text": self._rng.choice(WORDS)}
                await self.call("POST", f"/v1/posts/{post}/comments", person, json=words)
            self._bar.advance(self._task)
        self._bar.update(self._task, description="done", completed=self._bar.tasks[0].total)

    async def download(self, url: str) -> bytes:
        answer = await self._client.get(url, follow_redirects=True)
        if answer.is_error:
            raise failure(answer.status_code, answer.content)
        return answer.content

    async def call(
        self, method: str, path: str, person: DemoUser | None = None, **request: Any
    ) -> dict[str, Any]:
        headers = person.headers if person else None
        answer = await self._client.request(method, path, headers=headers, **request)
        if answer.is_error:
            raise failure(answer.status_code, answer.content)
        body: dict[str, Any] = answer.json() if answer.content else {}
        return body
