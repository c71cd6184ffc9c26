"""The steps that change a photo's uses, texts, audience or owner in albums, posts and the trash."""

import trio
from hypothesis import strategies as st
from hypothesis.stateful import initialize

from cluster.clock import now_ms
from node.features.posts.draft_commands import PublishScheduled
from node.social import story_rows
from node.social.audiences import NAMES
from node.social.people import rfc3339
from tests.node.features.promises.agreements import FOLLOWER, FOLLOWERS_OF, GROUP
from tests.node.features.promises.guest_steps import GuestSteps
from tests.node.features.promises.keyword_steps import KeywordSteps
from tests.node.features.promises.machine import (
    ALBUM_AUDIENCE,
    ANY,
    AUDIENCE,
    GUEST_PICTURES,
    MEMBER,
    OWN_PICTURES,
    YES,
    file_of,
    new_date,
    new_text,
    pick,
    step,
)
from tests.node.features.promises.owner_steps import OwnerSteps
from tests.node.features.promises.season_steps import SeasonSteps
from tests.node.features.promises.sights import (
    EDITS,
    FILE_CAPTIONS,
    FILES,
    GUEST,
    VISITOR,
    Sight,
    camera_text,
)

WAY = ["upload", "upload", "import", "library"]
GUEST_USE = ["edit", "post", "put into post", "extend"]
RARELY = [False, False, False, True]


class Steps(GuestSteps, KeywordSteps, OwnerSteps, SeasonSteps):
    @initialize(audience=st.sampled_from(AUDIENCE), number=st.integers(0, 2**32))
    def begin(self, audience, number):
        self.random.seed(f"{audience} {number}")
        for owner, chosen in (("ann", "me"), ("ann", "everyone"), ("ben", audience), ("cat", GROUP)):
            self.make_album(owner, chosen)
        self.change_close_friends("ben", 0)
        self.send_file("ann", 0, 0, "upload", has_caption=True, has_alt=True)
        self.send_file("ben", 0, 0, "upload", has_caption=False, has_alt=False)
        self.post_files("ann", audience)

    # --- albums ------------------------------------------------------------------------------------------
    @step(2, where=ANY, audience=ALBUM_AUDIENCE)
    def choose_album_audience(self, where, audience):
        (album_id, place), body = self.album(where), self.audience_fields(audience)
        if place and self.ask(place.owner, "album audience", "PATCH", f"/v1/albums/{album_id}", json=body):
            self.model.choose_audience(place, audience)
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

    # --- photos in albums --------------------------------------------------------------------------------
    @step(8, giver=MEMBER, which=ANY, where=ANY, way=WAY, has_caption=YES, has_alt=YES, publishes=RARELY)
    def send_file(self, giver, which, where, way, has_caption, has_alt, publishes=False):
        """With `publishes`, the author ticks the box for the file's caption and the photo's keywords."""
        (album_id, place), picture = self.album(where, giver), pick(OWN_PICTURES[giver], which)
        fields = {} if way == "import" else {"caption": new_text(has_caption), "alt": new_text(has_alt)}
        path = "/v1/library" if way == "library" else f"/v1/albums/{album_id}/{way}s"
        kind, data = ("file with texts", fields | {"file_texts": "true"}) if publishes else (way, fields)
        answer = place and self.ask(giver, kind, "POST", path, files=file_of(picture), data=data)
        typed = {*fields.values()} - {""}
        if answer and way == "library":
            self.model.library_texts |= typed
            self.model.medium_texts |= {fields["alt"]} & typed
            for photo in self.look().photos if publishes else ():
                if photo.id == int(answer.get("media_id") or answer["id"]):
                    self.model.library_texts |= {photo.file_caption, *photo.keywords}
        elif answer and answer.get("status", "added") == "added":
            media_id = int(answer.get("media_id") or answer["id"])
            # Of the texts that were typed in the library, a file may bring those that replace an album's.
            former = (post for post in self.site.posts.values() if post.id in self.model.last_album)
            waiting = self.model.library_texts & {text for post in former for text in post.texts}
            return self.added(album_id, giver, [picture], media_id, typed, waiting, publishes)
        return self.check()

    @step(member=MEMBER, other=ANY, which=ANY)
    def contribute_before_opening(self, member: str, other: int, which: int) -> None:
        """A follower adds a photo to a private account's album for everyone. Then that account opens."""
        if not self.model.private:
            self.switch_privacy(member)
        for owner in list(self.model.private):
            if follower := pick(self.model.circles[FOLLOWERS_OF[owner]] & {*MEMBER}, other):
                self.make_album(owner, "everyone")
                self.send_file(follower, which, -1, "upload", has_caption=True, has_alt=False)
            self.switch_privacy(owner)

    @step(5, which=ANY, where=ANY, by_post=YES)
    def add_photo(self, which, where, by_post):
        if photo := pick(self.site.photos, which):
            self.add(photo, where, by_post)

    def add(self, photo, where, by_post):
        (album_id, place), post = self.album(where, photo.owner), pick(photo.posts, where)
        waiting = self.model.library_texts | self.model.medium_texts
        if place and by_post:
            path, body = f"/v1/albums/{album_id}/photos", {"post_ids": [str(post.id)]}
            if self.ask(photo.owner, "add post", "POST", path, json=body):
                self.model.give(place, photo.owner, post.pictures)
                if post.is_upload:
                    return self.added(album_id, photo.owner, post.pictures, photo.id, waiting=waiting)
        elif place and self.change(photo, "add_to_album", album_id=str(album_id)):
            return self.added(album_id, photo.owner, [photo.picture], photo.id, waiting=waiting)
        return self.check()

    def added(
        self, album_id, giver, pictures, media_id, typed=frozenset(), waiting=frozenset(), publishes=False
    ):
        """Whatever the way, all who see the album get a new photo in all sizes, with the typed texts."""
        model, before = self.model, self.site
        place, present = model.albums[album_id], {s.media for s in before.sights if s.place == album_id}
        in_album = [sight for sight in self.look().sights if sight.place == album_id]
        uploads = [sight for sight in in_album if sight.is_upload and sight.author == giver]
        new = [sight for sight in uploads if sight.media not in present]
        unused = {text for post in before.posts.values() if post.is_unused for text in post.texts}

        def is_welcome(text):
            """That nobody else sees an album yet is no reason to copy private texts into it."""
            return place.readers != {giver} or text in unused or VISITOR in model.texts[text]

        of_file = set()
        if publishes:
            photo = next(photo for photo in self.site.photos if photo.id == media_id)
            typed, of_file = typed | photo.keywords, {photo.file_caption}
        model.give(place, giver, pictures)
        arrived = model.bring(place, new, typed | of_file | waiting, is_welcome)
        model.library_texts -= arrived - {*FILE_CAPTIONS}  # Two media can have the same file.
        model.medium_texts -= arrived
        model.last_album |= {sight.post: place for sight in new}
        for post_id in {sight.post for sight in uploads if sight.media == media_id}:
            model.write(typed | of_file, post_id, [media_id], [place])
        model.check(self.site)
        if media_id not in present:
            fits = (s for s in in_album if s.media == media_id and s.is_full_size and typed <= s.texts)
            absent = {GUEST} if self.is_in_charge(place) else {GUEST, place.owner}
            absent |= {VISITOR} if giver in model.members_only else set()
            readers = {s.reader for s in in_album if not model.is_blocked(s.reader, giver)} - absent | {giver}
            assert readers <= {sight.reader for sight in fits}, "the result depends on the way"

    @step(3, which=ANY, where=ANY, by_post=YES)
    def move_photo(self, which, where, by_post):
        """Single steps would rarely pick the same photo twice."""
        if sight := self.own_sight(which, lambda sight: self.is_removable(sight) and sight.texts):
            self.remove(sight, while_trashed=False)
            self.add(next(photo for photo in self.site.photos if photo.id == sight.media), where, by_post)

    @step(2, which=ANY, while_trashed=YES)
    def remove_photo(self, which, while_trashed):
        if sight := self.own_sight(which, self.is_removable):
            self.remove(sight, while_trashed)

    def is_removable(self, sight):
        """An owner who has left the group cannot remove the photos of guests."""
        place = self.model.albums.get(sight.place)
        return place and (sight.picture not in GUEST_PICTURES or self.is_in_charge(place))

    def remove(self, sight, while_trashed):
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
        if self.is_present(owner):
            self.publish(owner, [self.upload(owner, picture) for picture in OWN_PICTURES[owner]], audience)

    def upload(self, owner, picture):
        file, alt = FILES[picture, "plain"], new_text()
        body = {"content_type": "image/jpeg", "size": len(file), "alt": alt}
        promise = self.ask(owner, "medium", "POST", "/v1/media/upload", json=body)
        sent = trio.from_thread.run(lambda: self.node.http.put(promise["upload_url"], content=file))
        sent.raise_for_status()
        self.model.medium_texts.add(alt)
        return promise["media_id"]

    @step(2, which=ANY, audience=AUDIENCE)
    def post_photo(self, which, audience):
        if photo := pick(self.site.photos, which):
            self.publish(photo.owner, [str(photo.id)], audience)

    @step(2, which=ANY, audience=AUDIENCE, is_published=[True, False, False])
    def save_draft(self, which: int, audience: str, is_published: bool) -> None:
        photo = pick(self.site.photos, which)
        if photo and self.publish(photo.owner, [str(photo.id)], audience, draft=True) and is_published:
            self.publish_draft(which)

    @step(which=ANY)
    def publish_draft(self, which: int) -> None:
        if draft := self.post(which, lambda post: post.id in self.model.drafts):
            if self.ask(draft.owner, "publish", "PATCH", f"/v1/posts/{draft.id}", json={"draft": False}):
                self.released(draft)
            self.check()

    @step(2, which=ANY, audience=["everyone", "followers"], is_cancelled=RARELY, is_day_over=YES)
    def schedule_draft(self, which: int, audience: str, is_cancelled: bool, is_day_over: bool) -> None:
        model, photo = self.model, pick(self.site.photos, which)
        if not (draft_id := photo and self.publish(photo.owner, [str(photo.id)], audience, draft=True)):
            return
        draft = self.site.posts[draft_id]
        path, body = f"/v1/posts/{draft.id}", {"publish_at": rfc3339(now_ms() + story_rows.STORY_MS // 2)}
        if self.ask(draft.owner, "schedule", "PATCH", path, json=body):
            model.scheduled.add(draft.id)
        if is_cancelled and self.ask(draft.owner, "unschedule", "PATCH", path, json={"publish_at": None}):
            model.scheduled.discard(draft.id)
        self.send_due(PublishScheduled(), [draft.id])  # It is too early.
        self.check()
        if is_day_over:
            self.end_day()

    @step(which=ANY, audience=AUDIENCE, by_library=YES)
    def choose_audience(self, which, audience, by_library):
        """The author agrees to the texts that the posts had before. The library does not show those of an
        upload, so it must treat them as for another album."""
        if (photo := pick(self.site.photos, which)) is None:
            return
        if by_library:
            self.change(photo, "audience", audience=audience)
        else:
            path = f"/v1/posts/{photo.posts[0].id}"
            self.ask(photo.owner, "audience", "PATCH", path, json={"audience": audience})
        model, before = self.model, {post.id: NAMES[post.audience] for post in photo.posts}
        for post in self.look().posts.values():
            earlier = before.get(post.id, "me")
            is_changed = earlier != audience == NAMES[post.audience]
            if post.is_trashed or photo.id not in post.media or not is_changed:
                continue
            place = self.chosen(post, audience)
            if by_library and post.is_upload and earlier == "me":
                sights = [sight for sight in self.site.sights if sight.place == post.id]
                model.bring(place, sights, model.library_texts | model.medium_texts)
            else:
                model.write(post.texts, post.id, post.media, [place])
        model.check(self.site)

    @step(2, which=ANY, other=ANY)
    def put_first(self, which, other):
        if post := self.post(which):
            self.put_into(post, other)

    def put_into(self, post, number, fits=lambda _: True):
        photo = pick(filter(fits, (photo for photo in self.site.photos if photo.owner == post.owner)), number)
        is_done = photo and self.set_media(post, [*dict.fromkeys((photo.id, *post.media))])
        if is_done and photo.id not in post.media:
            cameras = [camera_text(photo.id)] if post.shows_camera else []
            self.posted(post.id, {post.caption, post.location, post.date, *cameras}, media=[photo.id])
        else:
            self.check()

    @step(2, which=ANY, other=ANY)
    def take_out(self, which, other):
        if post := self.post(which, lambda post: len(post.media) > 1):
            self.set_media(post, [media for media in post.media if media != pick(post.media, other)])
        self.check()

    @step(2, where=ANY, which=ANY, use=GUEST_USE, audience=AUDIENCE, then=[None, "send", "remove and send"])
    def use_guest_upload(self, where: int, which: int, use: str, audience: str, then: str | None) -> None:
        """A guest leaves the photo to the album's owner. Single steps would rarely pick it. Then the guest
        may send the file again, also after the photo was removed from the album."""

        def is_sent(sight: Sight) -> bool:
            return sight.picture in GUEST_PICTURES and sight.is_upload and sight.place in self.site.albums

        if self.own_sight(which, is_sent) is None:
            self.take_from_guest(where, which, "accept")
        if (sight := self.own_sight(which, is_sent)) is None:
            return
        upload, before = self.site.posts[sight.post], self.site.posts
        if use == "edit":
            self.write(sight, pick(["caption", "alt", "location", "details"], where))
        elif use == "post":
            self.publish(upload.owner, [str(sight.media)], audience)
        elif use == "extend":
            self.put_into(upload, where, lambda photo: photo.picture not in GUEST_PICTURES)
        elif post := self.post(where, lambda post: post.owner == upload.owner and post != upload):
            self.put_into(post, 0, lambda photo: photo.id == sight.media)
        if use != "extend":  # The site refuses that.
            self.done.requests[f"guest's upload: {use}"] += self.site.posts != before
        if then == "remove and send" and self.is_removable(sight):
            self.remove(sight, while_trashed=False)
        if then:
            self.send_as_guest(sight.place, sight.picture, "accept")

    def set_media(self, post, media):
        body = {"media_ids": [*map(str, media)]}
        return self.ask(post.owner, "edit photos", "PATCH", f"/v1/posts/{post.id}", json=body)

    @step(8, which=ANY, kind=["caption", "alt", "location", "details"], in_album=YES)
    def write_text(self, which: int, kind: str, in_album: bool) -> None:
        """The author edits the post that they get in one place. An upload's own page names its album."""
        albums = self.model.albums
        if sight := self.own_sight(which, lambda s: s.place in albums if in_album else s.place == s.post):
            self.write(sight, kind)

    def write(self, sight, kind):
        model, post, text = self.model, self.site.posts[sight.post], new_text()
        body = {"alts": {str(sight.media): text}} if kind == "alt" else {kind: text}
        texts = {text}
        if kind == "details":
            body = {"date": new_date(), "show_facts": ["camera"]}
            texts = {body["date"], *map(camera_text, post.media)}
        if self.ask(post.owner, kind, "PATCH", f"/v1/posts/{post.id}", json=body):
            album = model.albums.get(sight.place) or model.last_album.get(post.id)
            media = [sight.media] if kind == "alt" else post.media
            model.write(texts, post.id, media, [album, model.posts.get(post.id)])
            if post.is_unused:
                model.library_texts |= texts
        self.check()

    @step(4, which=ANY, kind=["caption", "alt"], audience=[None, None, "everyone", "followers"])
    def write_in_album(self, which: int, kind: str, audience: str | None) -> None:
        """The text is for this album alone, unless its photo is from a post or the dialog says otherwise.
        With `audience`, the author first shows the album's upload on their profile too."""
        model, text = self.model, new_text()
        if (sight := self.own_sight(which, lambda sight: sight.place in model.albums)) is None:
            return
        post, album, path = self.site.posts[sight.post], model.albums[sight.place], f"/albums/{sight.place}"
        if audience:
            self.address(post, audience)
        page = trio.from_thread.run(self.users[post.owner].ask, "GET", f"{path}/{sight.media}")
        assert "data-texts" in page.raise_for_status().text, "the page has no dialog"
        is_everywhere = "It changes there too" in page.text or not post.is_upload
        path, body = f"/v1{path}/photos/{sight.media}/texts", {kind: text, "everywhere": is_everywhere}
        if answer := self.ask(post.owner, f"{kind} in album", "PATCH", path, json=body):
            post_id, media = int(answer["post_id"]), [sight.media]
            if post_id != post.id:
                album.texts[post_id, sight.media] = {*album.texts[post.id, sight.media]}
                model.last_album[post_id] = album
            self.done.requests["separate upload"] += post_id != post.id
            places = [*model.albums.values(), model.posts.get(post_id)] if is_everywhere else [album]
            model.write([text], post_id, post.media if is_everywhere and kind == "caption" else media, places)
        self.check()

    @step(which=ANY)
    def set_caption_in_library(self, which):
        """The library says that this changes all posts and albums of the photo."""
        model, text = self.model, new_text()
        if (photo := pick(self.site.photos, which)) and self.change(photo, "caption", caption=text):
            for post in photo.posts:
                model.write([text], post.id, post.media, [*model.albums.values(), model.posts.get(post.id)])
            if all(post.is_unused for post in photo.posts):
                model.library_texts.add(text)
        self.check()

    @step(which=ANY)
    def describe_medium(self, which):
        """The route says that the text is for the photo's drafts and its later posts."""
        photo, body = pick(self.site.photos, which), {"alt": new_text()}
        if photo and self.ask(photo.owner, "describe", "PATCH", f"/v1/media/{photo.id}", json=body):
            self.model.medium_texts.add(body["alt"])
            for post in (post for post in photo.posts if post.id in self.model.drafts):
                self.model.posts[post.id].texts[post.id, photo.id].add(body["alt"])
        self.check()

    @step(3, which=ANY)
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
            self.model.writers[text] = sight.reader
            self.model.tell([text], {sight.reader, *places[sight.place].readers})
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
            self.ask(photo.owner, "replace", "PUT", f"{path}/file", files=file_of(photo.picture, edit))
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

    @step(3, which=ANY, other=ANY, then=["send again", "undo", "write"])
    def extend_upload(self, which, other, then):
        """An album's upload gets a second photo. Then the first one is sent again, or visits the trash."""
        if (sight := self.own_sight(which, lambda s: s.is_upload and s.place in self.site.albums)) is None:
            return
        self.put_into(self.site.posts[sight.post], other)
        before, photo = self.site, next(photo for photo in self.site.photos if photo.id == sight.media)
        if then == "send again" and photo.picture not in GUEST_PICTURES:
            number = OWN_PICTURES[photo.owner].index(photo.picture)
            self.send_file(photo.owner, number, other, "upload", has_caption=False, has_alt=False)
        elif trashed := self.change(photo, "trash"):
            self.check()
            rest = then == "write" and self.own_sight(other, lambda s: s.place == sight.post)
            if rest:
                self.write(rest, pick(["caption", "location"], which))
            items = {"post_ids": trashed["post_ids"], "guest_links": True}
            self.ask(photo.owner, "undo", "POST", "/v1/trash/restore", json=items)
            if rest:
                self.check()
            else:
                self.undone(before)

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
