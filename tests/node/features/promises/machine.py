"""Takes random steps on a running node, and compares the site with the model after each one."""

import random
from collections import Counter
from collections.abc import Callable
from datetime import datetime, timedelta
from itertools import count

import trio
from hypothesis import note
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, rule

from node.features.media.job_runner import JobRunner
from node.social.audiences import NAMES
from tests.node.features.member_groups.groups import new_group
from tests.node.features.promises.agreements import FOLLOWER, FOLLOWERS_OF, GROUP, Agreements, Place
from tests.node.features.promises.sights import ANYWHERE, FILES, GUEST, OwnPhoto, OwnPost, Site, camera_text
from tests.node.node_fixture import SETTLED_TIMEOUT_S, User

OWN_PICTURES = {"ann": (0, 1, 2), "ben": (3, 4), "cat": (5, 6)}
GUEST_PICTURES, POST_GUEST_PICTURES = (7, 8), (9, 10)
ADMIN = "admin"
ANY = range(840)  # picks one of the candidates
AUDIENCE = ["everyone", "everyone", "me", "me", "followers", "close_friends"]
ALBUM_AUDIENCE = [*AUDIENCE, GROUP, GROUP]
MEMBER = ["ann", "ann", "ann", "ben", "ben", "cat"]
YES = [False, True]
NUMBERS = count()
STEPS = []
POLL_S = 0.001
HOMES = {"ann": 1, "ben": 2, "cat": 2, "moderator": 3}  # partitions; some rules differ within one


def step(weight=1, **choices):
    """Declare a step with the values of its arguments."""

    def declare(method):
        STEPS.extend([(method, choices)] * weight)
        return method

    return declare


def pick(candidates, number):
    candidates = sorted(candidates)
    return candidates[number % len(candidates)] if candidates else None


def new_text(is_wanted=True):
    return f"text{next(NUMBERS)}" if is_wanted else ""


def new_date() -> str:
    return (datetime(1954, 1, 1) + timedelta(minutes=next(NUMBERS))).isoformat(timespec="minutes")


def file_of(picture, edit="plain"):
    return {"photo": ("a.jpg", FILES[picture, edit])}


class Successes:
    """Counts successful requests by their kind, and the steps that had one."""

    def __init__(self) -> None:
        self.requests, self.steps = Counter[str](), Counter[Callable[..., None]]()

    def __str__(self) -> str:
        return f"{self.requests.total()} requests of {len(+self.requests)} kinds"

    def missing(self) -> set[str]:
        """Return the steps that never succeeded, and the kinds of requests that were always refused."""
        refused = {kind for kind, number in self.requests.items() if not number}
        return refused | {method.__name__ for method, _ in STEPS if not self.steps[method]}


class Machine(RuleBasedStateMachine):
    """Runs in a thread. Each example has its own members. `pass_day` moves the node's clock beyond the end of
    all stories, and the time of all scheduled posts."""

    def __init__(self, node, services, done, pass_day):
        super().__init__()
        self.node, self.services, self.done, self.pass_day = node, services, done, pass_day
        self.model, self.links, self.random = Agreements(), {}, random.Random(0)
        number = next(NUMBERS)
        self.users = {name: self.sign_up(name, number) for name in HOMES}
        role = f"/v1/admin/accounts/{self.users['moderator'].id}/role"
        trio.from_thread.run(lambda: node.admin.post(role, json={"role": "moderator"})).raise_for_status()
        for name, follower in FOLLOWER.items():
            trio.from_thread.run(self.users[follower].follow, self.users[name])
            self.model.circles[FOLLOWERS_OF[name]].add(follower)
        self.model.circles[GROUP] = {"moderator", "ann", "cat"}
        members = [self.users[name] for name in ("moderator", "ann", "cat")]
        fields = {"name": f"Club {number}", "joining": "open"}
        self.group = trio.from_thread.run(lambda: new_group(node, *members, **fields))

    def sign_up(self, name: str, number: int) -> User:
        """The node's random secret maps usernames to partitions, so a fixed name would not repeat a run."""
        usernames = (f"{name}{number}_{attempt}" for attempt in count())
        username = next(each for each in usernames if self.services.partition_of_name(each) == HOMES[name])
        return trio.from_thread.run(self.node.sign_up, username)

    @rule(number=st.integers(0, 2**32))
    def take_step(self, number):
        """Each step depends on all numbers so far. With a rule for each, most examples would repeat an
        earlier one or lack whole kinds of steps, but these faults need several kinds together."""
        self.random.seed(f"{self.random.random()} {number}")
        method, choices = self.random.choice(STEPS)
        arguments = {name: self.random.choice(values) for name, values in choices.items()}
        note(f"{method.__name__}({arguments})")
        before = self.done.requests.total()
        method(self, **arguments)
        self.done.steps[method] += self.done.requests.total() > before

    def ask(self, name, step, method, path, **request):
        """Return the answer, or None if the request was refused, failed for its photo, or has no sender."""
        if not self.is_present(name):
            return None
        client = {GUEST: self.node.http, ADMIN: self.node.admin}.get(name)
        send = client.request if client else self.users[name].ask
        answer = trio.from_thread.run(lambda: send(method, path, **request))
        assert answer.status_code < 300 or answer.status_code in (403, 404, 409, 422), answer.text
        result = answer.json() if answer.content else {}
        body = request.get("json") or request.get("data") or ""
        note(f"    {name}: {method} {path} {body}: {answer.status_code} {result.get('id', '')}")
        is_done = not (answer.is_error or result.get("failed"))
        self.done.requests[step] += is_done
        return result if is_done else None

    def is_present(self, name):
        return name in (GUEST, ADMIN) or (name in self.users and name not in self.model.deleted)

    def change(self, photo, action, **values):
        body = {"media_ids": [str(photo.id)], "action": action, **values}
        return self.ask(photo.owner, f"library {action}", "POST", "/v1/library/change", json=body)

    def look(self):
        self.site = trio.from_thread.run(self._settled_site)
        return self.site

    async def _settled_site(self) -> Site:
        """Polling the status through HTTP, as `Node.settled` does, would cost more CPU time."""
        services, model = self.services, self.model
        with trio.fail_after(SETTLED_TIMEOUT_S):
            while True:
                engine, jobs = services.engine.statistics(), services.get(JobRunner).statistics()
                pending = engine.proposals, engine.messages_queued, engine.work, jobs.running, jobs.waiting
                if not any(pending):
                    break
                await trio.sleep(POLL_S)
        await services.database.visible(*range(services.partitions))
        ids = {name: int(user.id) for name, user in self.users.items()}
        return await services.database.with_rows(
            lambda rows: Site(services, rows, ids, model.deleted, model.albums, model.contests, model.judges)
        )

    def check(self, destroyed=()):
        self.model.check(self.look(), destroyed)

    def audience_fields(self, audience: str) -> dict[str, str]:
        return {"group_id": self.group.id} if audience == GROUP else {"audience": audience, "group_id": ""}

    @step(owner=MEMBER, audience=ALBUM_AUDIENCE)
    def make_album(self, owner: str, audience: str) -> None:
        body = {"title": "Walk", "open": True, **self.audience_fields(audience)}
        if album := self.ask(owner, "make album", "POST", "/v1/albums", json=body):
            place = self.model.albums[int(album["id"])] = Place(owner, set())
            self.model.choose_audience(place, audience)
        self.check()

    def album(self, number, giver=None):
        model = self.model
        albums = {id: model.albums[id] for id, album in self.site.albums.items() if not album.trashed}
        fitting = (id for id, place in albums.items() if giver in {None, *model.people(place.readers)})
        album_id = pick(fitting, number)
        return album_id, albums.get(album_id)

    def is_in_charge(self, place: Place) -> bool:
        """Return whether an album's owner exists, and has not left its group."""
        has_left = place.choice == GROUP and place.owner not in self.model.circles[GROUP]
        return self.is_present(place.owner) and not has_left

    def post(self, number, fits=lambda _: True):
        return pick((post for post in self.site.posts.values() if not post.is_trashed and fits(post)), number)

    def own_sight(self, number, fits=lambda _: True):
        sights = (sight for sight in self.site.sights if sight.is_own and sight.place != ANYWHERE)
        return pick(filter(fits, sights), number)

    def released(self, draft: OwnPost) -> None:
        self.chosen(draft, self.model.drafts.pop(draft.id))
        self.model.medium_texts -= draft.texts

    def chosen(self, post, audience):
        """Return the place of a post for whose photos the author has chosen this audience."""
        place = self.model.posts.setdefault(post.id, Place(post.owner, set()))
        if post.id in self.model.drafts:
            self.model.drafts[post.id], audience = audience, "me"
        self.model.choose_audience(place, audience)
        self.model.give(place, post.owner, post.pictures)
        return place

    def address(self, post: OwnPost, audience: str) -> None:
        """The author chooses another audience in the post's form, which shows its texts."""
        if self.ask(post.owner, "audience", "PATCH", f"/v1/posts/{post.id}", json={"audience": audience}):
            self.model.write(post.texts, post.id, post.media, [self.chosen(post, audience)])
            self.check()

    def publish(self, owner: str, media_ids: list[str], audience: str, *, draft: bool = False) -> int | None:
        """Return the id of the new post, or None."""
        texts = {"caption": new_text(), "location": new_text()}
        body = {"media_ids": media_ids, "audience": audience, "draft": draft, **texts}
        if not (answer := self.ask(owner, "draft" if draft else "post", "POST", "/v1/posts", json=body)):
            self.check()
            return None
        post_id = int(answer["id"])
        if draft:
            self.model.drafts[post_id] = audience
        self.posted(post_id, {*texts.values()}, audience)
        return post_id

    def copied(self, photo: OwnPhoto, copy_id: int) -> None:
        if photo.id in self.model.cropped:
            self.model.cropped.add(copy_id)

    def follow_copies(self, before: Site) -> None:
        """A guest's photo may get other ids when its album passes on. It keeps its texts and crop there."""
        model, earlier = self.model, {photo.id: photo for photo in before.photos}
        for sight in self.look().sights:
            place = model.albums.get(sight.place)
            if place is None or sight.media in earlier or sight.picture not in GUEST_PICTURES:
                continue
            model.last_album[sight.post] = place
            for shown in (s for s in before.sights if (s.place, s.picture) == (sight.place, sight.picture)):
                texts = place.texts[shown.post, shown.media]
                cameras = {camera_text(sight.media)} if camera_text(shown.media) in texts else set()
                place.texts[sight.post, sight.media] |= texts | cameras
                if shown.position == sight.position:
                    self.copied(earlier[shown.media], sight.media)

    def posted(self, post_id, typed, audience=None, media=None):
        """Check a post or story that has got media by their ids. By default, it keeps its audience."""
        post, model = self.look().posts[post_id], self.model
        place = self.chosen(post, audience or NAMES[post.audience])
        sights = [s for s in self.site.sights if s.place == post_id and s.media in (media or post.media)]
        arrived = model.bring(place, sights, typed | model.medium_texts)
        if not (post.is_upload or post_id in model.drafts):
            model.medium_texts -= arrived
        model.check(self.site)
