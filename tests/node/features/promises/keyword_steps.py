"""The steps that set a photo's keywords, and publish or withdraw the texts of its file."""

from tests.node.features.promises.agreements import Place
from tests.node.features.promises.machine import ANY, YES, Machine, new_text, pick, step
from tests.node.features.promises.sights import OwnPhoto, OwnPost, keyword_texts


class KeywordSteps(Machine):
    @step(2, which=ANY, mode=["set", "add"])
    def set_keywords(self, which: int, mode: str) -> None:
        """The library says that new keywords are published wherever the present ones are."""
        model, keyword = self.model, new_text()
        if (photo := self.photo_with_keywords(which)) is None:
            return
        if self.change(photo, "keywords", keywords=[keyword], keyword_mode=mode):
            new = keyword_texts(photo.id, [keyword])
            model.tell(new, {reader for text in photo.keywords for reader in model.texts[text]})
            for texts in model.text_sets():
                if texts & photo.keywords:
                    texts -= photo.keywords if mode == "set" else set()
                    texts |= new
        self.check()

    def photo_with_keywords(self, number: int) -> OwnPhoto | None:
        """Prefer a photo whose keywords are published, because single steps would rarely pick it again."""
        photos = self.site.photos
        publishing = (photo for photo in photos if any(photo.keywords & post.texts for post in photo.posts))
        return pick(publishing, number) or pick(photos, number)

    @step(which=ANY)
    def publish_file_texts(self, which: int) -> None:
        """The library says that this changes all posts and albums of the photo, but no story."""
        model, photo = self.model, pick(self.site.photos, which)
        if photo and self.change(photo, "file_texts", file_texts=True):
            for post in photo.posts:
                places = [*model.albums.values(), model.posts.get(post.id)]
                self.published(photo, post, [] if post.is_story else places)
            if all(post.is_unused for post in photo.posts):
                model.library_texts |= {photo.file_caption, *photo.keywords}
        self.check()

    @step(2, which=ANY, in_album=YES)
    def publish_in_post(self, which: int, in_album: bool) -> None:
        """The author ticks the box for the post that they get in one place, as in `write_text`. That is
        consent even if the request fails, because the manual says that it fails only for single photos."""
        model = self.model
        sight = self.own_sight(which, lambda s: s.place in model.albums if in_album else s.place == s.post)
        if sight is None:
            return
        post, body = self.site.posts[sight.post], {"file_texts": True}
        self.ask(post.owner, "publish keywords", "PATCH", f"/v1/posts/{post.id}", json=body)
        album = model.albums.get(sight.place) or model.last_album.get(post.id)
        for photo in (photo for photo in self.site.photos if photo.id in post.media):
            self.published(photo, post, [album, model.posts.get(post.id)])
            if post.is_unused:
                model.library_texts |= {photo.file_caption, *photo.keywords}
        self.check()

    def published(self, photo: OwnPhoto, post: OwnPost, places: list[Place | None]) -> None:
        self.model.write(photo.keywords, post.id, [photo.id], places)
        if not post.caption:
            self.model.write([photo.file_caption], post.id, post.media, places)

    @step(which=ANY, by_library=YES)
    def withdraw_keywords(self, which: int, by_library: bool) -> None:
        model = self.model
        if (photo := self.photo_with_keywords(which)) is None:
            return
        post, body = pick(photo.posts, which), {"file_texts": False}
        if by_library and self.change(photo, "file_texts", **body):
            for texts in model.text_sets():
                texts -= photo.keywords
            for text in photo.keywords:
                model.texts[text].clear()
        elif self.ask(post.owner, "withdraw keywords", "PATCH", f"/v1/posts/{post.id}", json=body):
            for place in model.places.values():
                if (post.id, photo.id) in place.texts:
                    place.texts[post.id, photo.id] -= photo.keywords
        self.check()
