"""The steps of links for guests, and of the photos that guests send through them."""

from urllib.parse import urlsplit

import trio
from httpx import Response
from hypothesis import note

from node.social import story_rows
from node.social.newcomers import DAY_MS
from tests.node.features.promises.agreements import EVERYBODY, Link, followers_of
from tests.node.features.promises.machine import (
    ANY,
    GUEST_PICTURES,
    MEMBER,
    POST_GUEST_PICTURES,
    YES,
    file_of,
    pick,
    step,
)
from tests.node.features.promises.sights import GUEST, POST_GUEST, OwnPost
from tests.node.features.promises.story_steps import StorySteps

LINKS = "/v1/guest-links"
LINK_PASSWORD = "open sesame"


class GuestSteps(StorySteps):
    def make_link(self, owner: str, kind: str, **fields: object) -> Link | None:
        link = self.ask(owner, f"{kind}'s link", "POST", LINKS, json=fields)
        return link and Link(link["id"], urlsplit(link["url"]).path)

    def revoke(self, owner: str, kind: str, link: Link) -> bool:
        return self.ask(owner, f"revoke {kind}'s link", "DELETE", f"{LINKS}/{link.id}") is not None

    def visit(self, method: str, path: str, **request: object) -> Response:
        """Request a page as a guest, whose browser keeps its cookies."""
        answer = trio.from_thread.run(lambda: self.node.http.request(method, path, **request))
        note(f"    {GUEST}: {method} {path}: {answer.status_code}")
        assert answer.status_code < 500, answer.text
        return answer

    # --- albums ------------------------------------------------------------------------------------------
    def link_album(self, album_id: int, **fields: object) -> Link | None:
        place = self.model.albums[album_id]
        if link := self.make_link(place.owner, "album", album_id=str(album_id), may_add=True, **fields):
            place.invited.add(GUEST)
            self.model.agree(place, place.owner)
        return link

    @step(2, where=ANY, which=ANY, do=["accept", "accept", "reject"])
    def take_from_guest(self, where, which, do):
        if album_id := self.album(where)[0]:
            self.send_as_guest(album_id, pick(GUEST_PICTURES, which), do)

    def send_as_guest(self, album_id: int, picture: int, do: str) -> None:
        place, album = self.model.albums[album_id], f"/v1/albums/{album_id}"
        if not self.is_in_charge(place):
            return
        if album_id not in self.links:
            self.links[album_id] = self.link_album(album_id).path
        self.ask(GUEST, "guest's file", "POST", f"{self.links[album_id]}/uploads", files=file_of(picture))
        ids = [photo["id"] for photo in self.ask(place.owner, "list", "GET", f"{album}/waiting")["photos"]]
        if ids and self.ask(place.owner, do, "POST", f"{album}/{do}", json={"photo_ids": ids}) is not None:
            self.model.give(place, GUEST, [picture] if do == "accept" else [])
        self.check()
        guests = (s for s in self.site.sights if s.place == album_id and s.picture in GUEST_PICTURES)
        self.model.last_album = {sight.post: place for sight in guests} | self.model.last_album

    # --- posts and profiles ------------------------------------------------------------------------------
    def linkable_post(self, number: int) -> OwnPost | None:
        """Prefer a post that others see, because links to the remaining ones are refused."""
        places = self.model.posts
        posts = {post.id for post in self.site.posts.values() if post.id in places and not post.is_story}
        shared = {id for id in posts if places[id].choice in ("everyone", "followers")}
        return self.post(number, lambda post: post.id in (shared or posts))

    def link_post(self, post: OwnPost, link: Link | None) -> None:
        """A link shows the post as the author's followers see it."""
        place = self.model.posts[post.id]
        place.link = link
        self.model.choose_audience(place, place.choice)
        self.model.agree(place, post.owner)

    def switch_link(self, post: OwnPost, **fields: object) -> None:
        link = self.model.posts[post.id].link
        if link and self.revoke(post.owner, "post", link):
            self.link_post(post, None)
        elif link := self.make_link(post.owner, "post", post_id=str(post.id), may_add=True, **fields):
            self.link_post(post, link)
        self.check()

    @step(2, which=ANY, times=[1, 1, 2])
    def switch_post_link(self, which: int, times: int) -> None:
        """The author makes a link, or revokes it."""
        if post := self.post(which, lambda post: post.id in self.model.posts and not post.is_story):
            for _ in range(times):
                self.switch_link(post)

    @step(2, member=MEMBER, times=[1, 1, 2])
    def switch_profile_link(self, member: str, times: int) -> None:
        for _ in range(times):
            link = self.model.profile_links.get(member)
            is_revoked = link and self.revoke(member, "profile", link)
            self.model.link_profile(member, None if is_revoked else self.make_link(member, "profile"))
            self.check()

    @step(2, which=ANY, review=[None, None, "accept", "remove"], is_opened=YES)
    def add_to_post(self, which: int, review: str | None, is_opened: bool) -> None:
        """The guest agrees to the people whom the form names. With `is_opened`, the post is for followers at
        that time, and for everyone afterwards."""
        if (post := self.linkable_post(which)) is None:
            return
        place, picture = self.model.posts[post.id], pick(POST_GUEST_PICTURES, which)
        if is_opened:
            self.address(post, "followers")
        if place.link:
            self.switch_link(post)
        self.switch_link(post, review=bool(review))
        if not place.link:
            return
        form = self.visit("GET", place.link.path).raise_for_status().text
        sent = self.visit("POST", f"{place.link.path}/photos", files=file_of(picture))
        self.done.requests["guest's photo in post"] += "added=1" in sent.headers["Location"]
        is_shown, path = not review, f"/v1/posts/{post.id}/guest-photos"
        if picture in place.photos:  # The author has accepted the file before.
            is_shown = True
        elif review:
            self.check()
            path += "/" + self.ask(post.owner, "list in post", "GET", path)["photos"][-1]["id"]
            method, body = ("PATCH", {"state": "shown"}) if review == "accept" else ("DELETE", None)
            self.ask(post.owner, f"{review} in post", method, path, json=body)
            is_shown = review == "accept"
        if is_shown:
            named = EVERYBODY if "Everyone can see them." in form else {*followers_of(post.owner), POST_GUEST}
            self.model.give(place, POST_GUEST, [picture], named)
        self.check()
        if is_opened:
            self.address(post, "everyone")

    # --- passwords and expiry ----------------------------------------------------------------------------
    @step(2, which=ANY, kind=["album", "post", "profile"], has_password=[True, True, False])
    def guard_link(self, which: int, kind: str, has_password: bool) -> None:
        """A link ends before the day does. Its pages check that and its password, so the guest opens them."""
        model, fields = self.model, {"days": story_rows.STORY_MS / 2 / DAY_MS, "may_download": True}
        fields["password"] = LINK_PASSWORD if has_password else None
        post = self.linkable_post(which)
        if kind == "album" and (sight := self.own_sight(which, lambda s: s.place in self.site.albums)):
            link = self.link_album(sight.place, **fields)
            pages = [f"/{sight.media}", f"/photos/{sight.media}", f"/photos/{sight.media}/download"]
        elif kind == "post" and post:
            if model.posts[post.id].link:
                self.switch_link(post)
            self.switch_link(post, **fields)
            link, pages = model.posts[post.id].link, []
        elif kind == "profile" and post:
            if model.profile_links.get(post.owner):
                self.switch_profile_link(post.owner, 1)
            link, pages = self.make_link(post.owner, "profile", **fields), [f"/{post.id}"]
            model.link_profile(post.owner, link)
        else:
            return
        self.check()
        if link is None:
            return
        paths = [link.path + page for page in ("", "/download", *pages)]
        if has_password:
            self.visit("POST", f"{link.path}/open", data={"password": "another one"})
            assert not any(map(self.gives_photos, paths)), "a link works without its password"
            self.visit("POST", f"{link.path}/open", data={"password": LINK_PASSWORD})
        self.done.requests[f"open {kind}'s link"] += self.gives_photos(link.path)
        if kind == "post":
            self.link_post(post, None)
        elif kind == "profile":
            model.link_profile(post.owner, None)
        self.end_day()
        assert not any(map(self.gives_photos, paths)), "an expired link works"

    def gives_photos(self, path: str) -> bool:
        answer = self.visit("GET", path)
        is_page = answer.headers.get("Content-Type", "").startswith("text/html")
        return answer.is_success and (not is_page or "<img" in answer.text)
