"""The steps of stories and contests, which can get a copy of a photo."""

from tests.node.features.contests.clubs import in_days
from tests.node.features.promises.agreements import Place
from tests.node.features.promises.machine import (
    ANY,
    OWN_PICTURES,
    YES,
    Machine,
    file_of,
    new_text,
    pick,
    step,
)


class CopySteps(Machine):
    def copied(self, photo, copy_id):
        if photo.id in self.model.cropped:
            self.model.cropped.add(copy_id)

    @step(2, which=ANY, is_copied=[False, False, True])
    def post_story(self, which, is_copied):
        if (photo := pick(self.site.photos, which)) is None:
            return
        body = {"media_id": str(photo.id), "caption": new_text(), "audience": "followers"}
        if is_copied and (copy := self.ask(photo.owner, "copy", "POST", f"/v1/library/{photo.id}/copies")):
            body["media_id"] = copy["id"]
            self.copied(photo, int(copy["id"]))
        if story := self.ask(photo.owner, "story", "POST", "/v1/stories", json=body):
            self.posted(int(story["id"]), {body["caption"]}, "followers")
        else:
            self.check()

    @step(which=ANY)
    def delete_story(self, which):
        if story := self.post(which, lambda post: post.is_story):
            self.ask(story.owner, "delete story", "DELETE", f"/v1/stories/{story.id}")
            self.check({(story.owner, original) for original in story.originals})

    def contest(self):
        """Return the id of the open contest, whose entries only their authors and the organiser see."""
        if not self.model.contests:
            body = {"theme": "Water", "deadline": in_days(3)}
            contest_id = int(self.ask("moderator", "contest", "POST", "/v1/contests", json=body)["id"])
            self.model.contests[contest_id] = Place("moderator", set())
        return min(self.model.contests)

    def entry(self, number, author=None):
        """Entries have random ids, so they are picked by their posts, which a seed repeats."""
        ids = {post.id: id for id, post in self.site.entries.items() if author in (None, post.owner)}
        return ids.get(pick(ids, number))

    @step(2, which=ANY, by_file=YES, replaces=YES)
    def enter_contest(self, which, by_file, replaces):
        if (photo := pick(self.site.photos, which)) is None or photo.owner not in OWN_PICTURES:
            return
        contest_id, title = self.contest(), new_text()
        entry_id, contest = replaces and self.entry(which, photo.owner), f"/v1/contests/{contest_id}"
        kind = "replace entry" if entry_id else "enter"
        if by_file:
            picture = pick(OWN_PICTURES[photo.owner], which)
            path = f"{contest}/entries/{entry_id}/uploads" if entry_id else f"{contest}/uploads"
            entry = self.ask(photo.owner, kind, "POST", path, files=file_of(picture), data={"title": title})
        else:
            picture, body = photo.picture, {"title": title, "media_id": str(photo.id)}
            route = ("PATCH", f"{contest}/entries/{entry_id}") if entry_id else ("POST", f"{contest}/entries")
            entry = self.ask(photo.owner, kind, *route, json=body)
        if entry:
            post, place = self.look().entries[int(entry["id"])], self.model.contests[contest_id]
            self.model.give(place, photo.owner, [picture])
            self.model.write([title], post.id, post.media, [place])
            if not by_file:
                self.copied(photo, post.media[0])
        self.check()

    @step(which=ANY, by_organiser=YES)
    def end_entry(self, which, by_organiser):
        """A withdrawal deletes the photo, but the entrants of a deleted contest keep theirs."""
        if (entry_id := self.entry(which)) is None:
            return
        post, contest = self.site.entries[entry_id], f"/v1/contests/{self.contest()}"
        if by_organiser:
            self.ask("moderator", "delete contest", "DELETE", contest)
            self.model.contests.clear()
            self.check()
        else:
            self.ask(post.owner, "withdraw", "DELETE", f"{contest}/entries/{entry_id}")
            self.check({(post.owner, original) for original in post.originals})
