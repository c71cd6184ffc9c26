"""The steps that change a photo's uses, texts, audience or owner, as requests to a running node."""

import random
from itertools import count

import trio
from hypothesis import note
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

from node.social.audiences import NAMES
from tests.node.features.guests.test_pages import shared
from tests.node.features.promises.agreements import FOLLOWER, Agreements, Place, circle
from tests.node.features.promises.sights import EDITS, FILES, GUEST, Site

OWN_PICTURES = {"ann": (0, 1, 2), "ben": (3, 4), "cat": (5, 6)}
GUEST_PICTURES = (7, 8)
ANY = range(840)  # picks one of the candidates
AUDIENCE = ["everyone", "me", "followers"]
MEMBER = ["ann", "ann", "ann", "ben", "ben", "cat"]
YES = [False, True]
NUMBERS = count()
STEPS = []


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


class Steps(RuleBasedStateMachine):
    """Runs in a thread. Each example has its own members. `done` counts the requests that have succeeded."""

    def __init__(self, node, database, done):
        super().__init__()
        self.node, self.database, self.done = node, database, done
        self.model, self.links, self.offers = Agreements(), {}, {}
        names, number = (*FOLLOWER, "moderator"), next(NUMBERS)
        self.users = {name: trio.from_thread.run(node.sign_up, f"{name}{number}") for name in names}
        role = f"/v1/admin/accounts/{self.users['moderator'].id}/role"
        trio.from_thread.run(lambda: node.admin.post(role, json={"role": "moderator"})).raise_for_status()
        for name, follower in FOLLOWER.items():
            trio.from_thread.run(self.users[follower].follow, self.users[name])

    def ask(self, name, step, method, path, **request):
        """Return the answer, or None if the request was refused, or failed for its photo."""
        send = self.node.http.request if name == GUEST else self.users[name].ask
        answer = trio.from_thread.run(lambda: send(method, path, **request))
        assert answer.status_code < 300 or answer.status_code in (403, 404, 409, 422), answer.text
        result = answer.json() if answer.content else {}
        if answer.is_error or result.get("failed"):
            return None
        self.done[step] += 1
        return result

    def look(self):
        ids = {name: int(user.id) for name, user in self.users.items()}
        trio.from_thread.run(self.node.settled)
        self.site = trio.from_thread.run(
            self.database.with_rows, lambda rows: Site(rows, ids, self.model.albums)
        )
        return self.site

    def check(self, destroyed=()):
        self.model.check(self.look(), destroyed)

    def change(self, photo, action, **values):
        body = {"media_ids": [str(photo.id)], "action": action, **values}
        return self.ask(photo.owner, f"library {action}", "POST", "/v1/library/change", json=body)

    def album(self, number, giver=None):
        albums = {id: self.model.albums[id] for id, album in self.site.albums.items() if not album.trashed}
        album_id = pick((id for id, place in albums.items() if giver in {None, *place.readers}), number)
        return album_id, albums.get(album_id)

    def post(self, number, fits=lambda _: True):
        return pick((post for post in self.site.posts.values() if not post.is_trashed and fits(post)), number)

    @rule(number=st.integers(0, 2**32))
    def take_step(self, number):
        """Each step depends on all numbers so far. With a rule for each, most examples would repeat an
        earlier one or lack whole kinds of steps, but these faults need several kinds together."""
        self.random.seed(f"{self.random.random()} {number}")
        method, choices = self.random.choice(STEPS)
        arguments = {name: self.random.choice(values) for name, values in choices.items()}
        note(f"{method.__name__}({arguments})")
        method(self, **arguments)

    @initialize(audience=st.sampled_from(AUDIENCE), number=st.integers(0, 2**32))
    def begin(self, audience, number):
        self.random = random.Random(number)
        for owner, chosen in (("ann", "me"), ("ann", "everyone"), ("ben", audience)):
            self.make_album(owner, chosen)
        self.send_file("ann", 0, 0, "upload", has_caption=True)
        self.send_file("ben", 0, 0, "upload", has_caption=False)
        self.post_files("ann", audience)

    # --- albums ------------------------------------------------------------------------------------------
    @step(owner=MEMBER, audience=AUDIENCE)
    def make_album(self, owner, audience):
        body = {"title": "Walk", "audience": audience, "open": True}
        album_id = int(self.ask(owner, "make album", "POST", "/v1/albums", json=body)["id"])
        self.model.albums[album_id] = Place(owner, circle(owner, audience))
        self.check()

    @step(2, where=ANY, audience=AUDIENCE)
    def choose_album_audience(self, where, audience):
        album_id, place = self.album(where)
        body = {"audience": audience}
        if place and self.ask(place.owner, "album audience", "PATCH", f"/v1/albums/{album_id}", json=body):
            place.audience = circle(place.owner, audience)
            self.model.agree(place, place.owner)
        self.check()

    @step(where=ANY, member=MEMBER)
    def invite(self, where, member):
        album_id, place = self.album(where)
        path = f"/v1/albums/{album_id}/contributors/{self.users[member].id}"
        if place and self.ask(place.owner, "invite", "PUT", path) is not None:
            place.invited.add(member)
            self.model.agree(place, place.owner)
            self.model.tell(place.comments, {member})
        self.check()

    @step(where=ANY, member=MEMBER)
    def consent(self, where, member):
        album_id, place = self.album(where, member)
        if (
            place
            and self.ask(member, "consent", "PUT", f"/v1/albums/{album_id}/consent", json={}) is not None
        ):
            self.model.agree(place, member)
        self.check()

    @step(2, where=ANY, which=ANY, do=["accept", "accept", "reject"])
    def take_from_guest(self, where, which, do):
        album_id, place = self.album(where)
        if place is None:
            return
        if album_id not in self.links:
            link = trio.from_thread.run(
                lambda: shared(self.users[place.owner], album_id=str(album_id), may_add=True)
            )
            self.links[album_id] = link
            place.invited.add(GUEST)
            self.model.agree(place, place.owner)
        picture, album = pick(GUEST_PICTURES, which), f"/v1/albums/{album_id}"
        files = {"photo": ("a.jpg", FILES[picture, "plain"])}
        self.ask(GUEST, "guest's file", "POST", f"{self.links[album_id]}/uploads", files=files)
        ids = [photo["id"] for photo in self.ask(place.owner, "list", "GET", f"{album}/waiting")["photos"]]
        if ids and self.ask(place.owner, do, "POST", f"{album}/{do}", json={"photo_ids": ids}) is not None:
            self.model.give(place, GUEST, [picture] if do == "accept" else [])
        self.check()

    @step(2, where=ANY, other=ANY, to=ANY, is_accepted=[True, True, False])
    def hand_over(self, where, other, to, is_accepted):
        """Between the offer and the answer, the owner moves another album into the offered one."""
        album_id, place = self.album(where)
        if place is None or (member := pick(place.readers & {*FOLLOWER} - {place.owner}, to)) is None:
            return
        inner_id = pick((id for id, owner in self.site.owners.items() if owner == place.owner), other)
        path, body = f"/v1/albums/{album_id}/hand-over", {"user_id": self.users[member].id}
        if not self.ask(place.owner, "offer", "PUT", path, json=body):
            return
        named = [album_id]
        for parent_id in named:
            named += [id for id, album in self.site.albums.items() if album.parent == parent_id]
        self.ask(
            place.owner, "move album", "PATCH", f"/v1/albums/{inner_id}", json={"parent_id": str(album_id)}
        )
        former, passed = place.owner, set()
        self.ask(member, "answer", *(("POST", f"{path}/accept") if is_accepted else ("DELETE", path)))
        for passed_id in (id for id in named if is_accepted and self.look().owners[id] == member):
            place = self.model.albums[passed_id]
            self.model.agree(place, former, {member})
            self.model.tell(place.comments, {member})
            place.owner, place.invited = member, {former, *place.invited}
            passed |= {picture for picture in place.photos if picture in GUEST_PICTURES}
            self.links.pop(passed_id, None)
        moved = {(former, photo.original) for photo in self.look().photos if photo.picture in passed}
        moved |= {
            (former, own)
            for post in self.site.posts.values()
            if post.pictures & passed
            for own in post.originals
        }
        self.check(moved)

    # --- photos in albums --------------------------------------------------------------------------------
    @step(
        6,
        giver=MEMBER,
        which=ANY,
        where=ANY,
        way=["upload", "import", "library"],
        has_caption=YES,
    )
    def send_file(self, giver, which, where, way, has_caption):
        (album_id, place), picture = self.album(where, giver), pick(OWN_PICTURES[giver], which)
        caption, files = (
            new_text(has_caption and way != "import"),
            {"photo": ("a.jpg", FILES[picture, "plain"])},
        )
        path = "/v1/library" if way == "library" else f"/v1/albums/{album_id}/{way}s"
        answer = place and self.ask(giver, way, "POST", path, files=files, data={"caption": caption})
        if answer and way != "library" and answer.get("status", "added") == "added":
            self.added(
                album_id, giver, picture, int(answer.get("media_id") or answer["id"]), {caption} - {""}
            )
        else:
            self.check()

    @step(4, which=ANY, where=ANY, by_post=YES)
    def add_photo(self, which, where, by_post):
        if (photo := pick(self.site.photos, which)) is None:
            return
        (album_id, place), post = self.album(where, photo.owner), pick(photo.posts, where)
        # A photo that is used nowhere has its texts with it.
        texts = post.texts if photo.posts == (post,) and post.is_unused else ()
        if place and by_post:
            path, body = f"/v1/albums/{album_id}/photos", {"post_ids": [str(post.id)]}
            if self.ask(photo.owner, "add post", "POST", path, json=body):
                self.model.give(place, photo.owner, post.pictures, texts if post.is_upload else post.texts)
                if post.is_upload:
                    return self.added(album_id, photo.owner, photo.picture, photo.id)
        elif place and self.change(photo, "add_to_album", album_id=str(album_id)):
            self.model.tell(texts, place.readers)
            return self.added(album_id, photo.owner, photo.picture, photo.id)
        return self.check()

    def added(self, album_id, giver, picture, media_id, texts=frozenset()):
        """Whatever the way, all who see the album get a new photo in all sizes, with the typed texts."""
        place, before = self.model.albums[album_id], self.site
        self.model.give(place, giver, [picture], texts)
        self.check()
        if not any((sight.place, sight.media) == (album_id, media_id) for sight in before.sights):
            in_album = [sight for sight in self.site.sights if sight.place == album_id]
            fits = (s for s in in_album if s.media == media_id and s.is_full_size and texts <= s.texts)
            readers = {sight.reader for sight in in_album} - {GUEST} | {giver}
            assert readers <= {sight.reader for sight in fits}, "the result depends on the way"

    @step(2, which=ANY, while_trashed=YES)
    def remove_photo(self, which, while_trashed):
        own = (sight for sight in self.site.sights if sight.is_own and sight.place in self.site.albums)
        if (sight := pick(own, which)) is None:
            return
        place, album = self.model.albums[sight.place], {"album_ids": [str(sight.place)]}
        if while_trashed:
            self.ask(place.owner, "trash", "POST", "/v1/trash", json=album)
        self.ask(sight.reader, "remove", "DELETE", f"/v1/albums/{sight.place}/photos/{sight.media}")
        self.ask(place.owner, "restore", "POST", "/v1/trash/restore", json=album | {"guest_links": True})
        self.check()
        left = [
            other for other in self.site.sights if (other.place, other.media) == (sight.place, sight.media)
        ]
        assert not left, f"a photo is where its author has removed it: {left}"

    # --- posts and texts ---------------------------------------------------------------------------------
    @step(owner=MEMBER, audience=AUDIENCE)
    def post_files(self, owner, audience):
        files = [FILES[picture, "plain"] for picture in OWN_PICTURES[owner]]
        self.publish(
            owner, [trio.from_thread.run(self.users[owner].upload, file) for file in files], audience
        )

    @step(which=ANY, audience=AUDIENCE)
    def post_photo(self, which, audience):
        if photo := pick(self.site.photos, which):
            self.publish(photo.owner, [str(photo.id)], audience)

    def publish(self, owner, media_ids, audience):
        body = {"media_ids": media_ids, "audience": audience, "caption": new_text()}
        if answer := self.ask(owner, "post", "POST", "/v1/posts", json=body):
            self.chosen(self.look().posts[int(answer["id"])])
        self.check()

    def chosen(self, post):
        """The author has seen the post's photos and texts, and chosen its audience."""
        place = self.model.posts.setdefault(post.id, Place(post.owner, set()))
        place.audience = circle(post.owner, NAMES[post.audience])
        self.model.give(place, post.owner, post.pictures, post.texts)

    @step(which=ANY, audience=AUDIENCE, by_library=YES)
    def choose_audience(self, which, audience, by_library):
        if (photo := pick(self.site.photos, which)) is None:
            return
        if by_library:
            self.change(photo, "audience", audience=audience)
        else:
            path = f"/v1/posts/{photo.posts[0].id}"
            self.ask(photo.owner, "audience", "PATCH", path, json={"audience": audience})
        for post in photo.posts:
            if NAMES[(after := self.look().posts[post.id]).audience] == audience:
                self.chosen(after)
        self.check()

    @step(2, which=ANY, other=ANY)
    def put_first(self, which, other):
        post = self.post(which)
        photo = post and pick((photo for photo in self.site.photos if photo.owner == post.owner), other)
        if photo and self.set_media(post, [*dict.fromkeys((photo.id, *post.media))]):
            self.chosen(self.look().posts[post.id])
        self.check()

    @step(2, which=ANY, other=ANY)
    def take_out(self, which, other):
        if post := self.post(which, lambda post: len(post.media) > 1):
            self.set_media(post, [media for media in post.media if media != pick(post.media, other)])
        self.check()

    def set_media(self, post, media):
        body = {"media_ids": [*map(str, media)]}
        return self.ask(post.owner, "edit photos", "PATCH", f"/v1/posts/{post.id}", json=body)

    @step(2, which=ANY, by_library=YES)
    def write_caption(self, which, by_library):
        if (photo := pick(self.site.photos, which)) is None:
            return
        text, posts = new_text(), photo.posts if by_library else photo.posts[-1:]
        if by_library:
            self.change(photo, "caption", caption=text)
        else:
            self.ask(photo.owner, "caption", "PATCH", f"/v1/posts/{posts[0].id}", json={"caption": text})
        for picture in {picture for post in posts for picture in post.pictures}:
            self.model.tell([text], self.model.readers_of(picture))
        self.check()

    @step(which=ANY)
    def comment(self, which):
        places = self.model.albums | self.model.posts
        sights = (s for s in self.site.sights if s.reader in FOLLOWER and s.place in places)
        if sight := pick((s for s in sights if s.is_upload == (s.place in self.model.albums)), which):
            text, album = new_text(), {"album_id": str(sight.place)} if sight.is_upload else {}
            self.ask(
                sight.reader,
                "comment",
                "POST",
                f"/v1/posts/{sight.post}/comments",
                json={"text": text, **album},
            )
            places[sight.place].comments.add(text)
            self.model.tell([text], places[sight.place].readers)
        self.check()

    # --- files -------------------------------------------------------------------------------------------
    @step(2, which=ANY, edit=[None, *EDITS], crops=YES)
    def crop_and_replace(self, which, edit, crops):
        if (photo := pick(self.site.photos, which)) is None:
            return
        path, crop = f"/v1/media/{photo.id}", {"crop": {"x": 0, "y": 0, "width": 0.5, "height": 1}}
        if crops and self.ask(photo.owner, "crop", "PUT", f"{path}/edit", json=crop):
            self.model.cropped.add(photo.id)
        if edit:
            files = {"photo": ("a.jpg", FILES[photo.picture, edit])}
            self.ask(photo.owner, "replace", "PUT", f"{path}/file", files=files)
        self.check()

    @step(which=ANY, is_removed=YES)
    def choose_avatar(self, which, is_removed):
        if photo := pick(self.site.photos, which):
            body = {"avatar_media_id": None if is_removed else str(photo.id)}
            self.ask(photo.owner, "avatar", "PATCH", "/v1/users/me", json=body)
        self.check()

    # --- the trash and moderators ------------------------------------------------------------------------
    @step(4, which=ANY, kind=["photo", "post", "album"], is_undone=YES)
    def trash(self, which, kind, is_undone):
        before, photo, (album_id, place) = self.site, pick(self.site.photos, which), self.album(which)
        if photo is None or place is None:
            return
        owner = place.owner if kind == "album" else photo.owner
        items = {"album_ids": [str(album_id)]} if kind == "album" else {"post_ids": [str(photo.posts[0].id)]}
        if kind == "photo":
            items = {"post_ids": (self.change(photo, "trash") or {}).get("post_ids")}
        else:
            self.ask(owner, "trash", "POST", "/v1/trash", json=items)
        self.check()
        if is_undone and all(items.values()):
            self.ask(owner, "undo", "POST", "/v1/trash/restore", json=items | {"guest_links": True})
            self.undone(before)

    def undone(self, before):
        self.check()
        assert not self.site.sights ^ before.sights, "Undo has not put back everything"

    @step(owner=MEMBER)
    def restore_all(self, owner):
        self.ask(owner, "restore", "POST", "/v1/trash/restore", json={"all": True, "guest_links": True})
        self.check()

    @step(which=ANY, kind=["trash", "post", "album"])
    def delete_for_good(self, which, kind):
        post, (album_id, place), named = self.post(which), self.album(which), []
        if post and kind == "trash":
            named = [
                each for each in self.site.posts.values() if each.is_trashed and each.owner == post.owner
            ]
            self.ask(post.owner, "empty", "POST", "/v1/trash/empty", json={"all": True})
        elif post and kind == "post":
            named = [post]
            self.ask(post.owner, "delete post", "DELETE", f"/v1/posts/{post.id}")
        elif place and len(self.site.albums) > 2:
            self.ask(place.owner, "delete album", "DELETE", f"/v1/albums/{album_id}")
        self.check({(each.owner, original) for each in named for original in each.originals})

    @step(which=ANY, kind=["post", "album"])
    def hide_and_undo(self, which, kind):
        before, post = self.site, self.post(which)
        subject = self.album(which)[0] if kind == "album" else post and post.id
        body = {"actions": ["hide"], "reason": "Rule 1", "kind": kind, "id": str(subject)}
        if subject and (decision := self.ask("moderator", "hide", "POST", "/v1/admin/decisions", json=body)):
            self.check()
            self.ask("moderator", "unhide", "POST", f"/v1/admin/decisions/{decision['id']}/undo")
            self.undone(before)
