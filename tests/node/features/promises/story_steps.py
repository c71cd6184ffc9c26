"""The steps of stories, which can get a copy of a photo, of the highlights that keep them, and the end of the
day, which also publishes the scheduled posts."""

from collections.abc import Iterable

import trio

from node.features.posts.draft_commands import PublishScheduled
from node.features.stories.commands import EndStories
from storage.ids import partition_of
from tests.node.features.promises.machine import ANY, YES, Machine, new_text, pick, step
from tests.node.features.promises.sights import OwnPost


class StorySteps(Machine):
    @step(2, which=ANY, is_copied=[False, False, True], audience=["followers", "close_friends"])
    def post_story(self, which: int, is_copied: bool, audience: str) -> None:
        if (photo := pick(self.site.photos, which)) is None:
            return
        body = {"media_id": str(photo.id), "caption": new_text(), "audience": audience}
        if is_copied and (copy := self.ask(photo.owner, "copy", "POST", f"/v1/library/{photo.id}/copies")):
            body["media_id"] = copy["id"]
            self.copied(photo, int(copy["id"]))
        if story := self.ask(photo.owner, "story", "POST", "/v1/stories", json=body):
            self.posted(int(story["id"]), {body["caption"]}, audience)
        else:
            self.check()

    def story(self, number: int) -> OwnPost | None:
        return self.post(number, lambda post: post.is_story)

    @step(which=ANY)
    def delete_story(self, which: int) -> None:
        if story := self.story(which):
            self.ask(story.owner, "delete story", "DELETE", f"/v1/stories/{story.id}")
            self.check({(story.owner, original) for original in story.originals})

    @step(which=ANY, is_day_over=YES)
    def add_highlight(self, which: int, is_day_over: bool) -> None:
        if self.story(which) is None:
            self.post_story(which, is_copied=False, audience="followers")
        if story := self.story(which):
            body = {"title": "Best", "story_ids": [str(story.id)]}
            if highlight := self.ask(story.owner, "highlight", "POST", "/v1/highlights", json=body):
                self.model.highlights[story.owner, int(highlight["id"])] = {story.id}
            self.check()
        if is_day_over:
            self.end_day()

    @step(2, which=ANY, other=ANY, is_deleted=YES)
    def change_highlight(self, which: int, other: int, is_deleted: bool) -> None:
        """The highlight is deleted, or gets one of its owner's stories in place of those that it has."""
        highlights = self.model.highlights
        if not highlights:
            self.add_highlight(which, is_day_over=True)
        if (key := pick(highlights, which)) is None:
            return
        owner, path = key[0], f"/v1/highlights/{key[1]}"
        if is_deleted and self.ask(owner, "delete highlight", "DELETE", path) is not None:
            del highlights[key]
        elif story := self.post(other, lambda post: post.is_story and post.owner == owner):
            body = {"title": "Best", "story_ids": [str(story.id)]}
            if self.ask(owner, "change highlight", "PUT", path, json=body) is not None:
                highlights[key] = {story.id}
        self.check_stories()

    @step()
    def end_day(self) -> None:
        """The step sends the leader's commands, because the leader's timer would fire during a later step.
        A post that misses its time in the trash stays a draft."""
        model, posts = self.model, self.site.posts
        stories = {post.id for post in posts.values() if post.is_story}
        due = [posts[id] for id in model.scheduled & {*model.drafts} & {*posts} if not posts[id].is_trashed]
        self.pass_day()
        self.send_due(EndStories(), stories)
        self.send_due(PublishScheduled(), model.drafts)
        model.ended_stories |= stories
        model.scheduled.clear()
        for draft in due:
            self.released(draft)
        self.done.requests["end stories"] += bool(stories)
        self.check_stories()
        published = {sight.post for sight in self.site.sights if not sight.is_own}
        self.done.requests["publish on time"] += any(draft.id in published for draft in due)

    def send_due(self, command: EndStories | PublishScheduled, post_ids: Iterable[int]) -> None:
        for partition in sorted({*map(partition_of, post_ids)}):
            trio.from_thread.run(self.services.database.do, partition, command, int)

    def check_stories(self) -> None:
        """Authors know that a story is deleted when its day is over and no highlight has it."""
        model, stories = self.model, [post for post in self.site.posts.values() if post.is_story]
        over = [s for s in stories if s.id in model.ended_stories and not model.is_highlighted(s.id)]
        self.check({(story.owner, original) for story in over for original in story.originals})
        lost = {story.id for story in stories if story not in over} - {*self.site.posts}
        assert not lost, f"a story was destroyed: {lost}"
