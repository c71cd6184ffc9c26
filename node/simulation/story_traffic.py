"""Simulated users who post stories, see those of others, and let time pass; and what must be true afterwards.

`workload.py` calls `tell_story` for one of several things that a user can do.
"""

from collections.abc import Iterator
from typing import Any, Final

import msgspec

from cluster.partition.commands import Accepted
from cluster.simulation.linearizability import NEVER
from cluster.simulation.traffic import Write
from node.features.posts import commands as posts
from node.features.stories import commands as stories
from node.simulation.generator_client import Life
from node.simulation.ledger import Ledger, Person, SocialUser
from node.social.keys import CountsKey, PostKey
from node.social.records import COUNTS, POSTS
from node.social.state_machine import encode
from node.social.story_rows import STORY_MS, STORY_VIEWERS, STORY_VIEWS
from storage.ids import partition_of
from storage.rows import Reader

JUMP_MS: Final = STORY_MS + 3_600_000  # beyond the end of every story, whatever the clock of the node
TRIES_MAX: Final = 5  # one command ends a limited number
_decode_created = msgspec.msgpack.Decoder(posts.Created).decode
_decode_count = msgspec.msgpack.Decoder(int).decode


def tell_story(life: SocialUser, me: Person) -> Life:
    random, ledger = life.random, life.ledger
    kind = random.random()
    if kind < 0.35 and me.media:
        command = stories.CreateStory(me.user, random.choice(me.media), "", "followers", None)
        begun = life.client.now
        outcome = yield life.write("story", partition_of(me.user), command, me.user)
        if isinstance(outcome, Accepted):
            story = _decode_created(outcome.result).post
            ledger.stories[story], ledger.told[story] = me.user, begun
        return
    seen = [story for story, author in ledger.stories.items() if ledger.follows.get((author, me.user))]
    if kind < 0.85 and seen:
        story = random.choice(seen)
        views = stories.SeeStories(((story, me.user), (story, me.user)))
        yield life.write("see story", partition_of(story), views, me.user)
    elif kind >= 0.85 and ledger.stories:  # rarely, because only the views of lasting stories are checked
        yield from _end(life, partition_of(random.choice(list(ledger.stories))))


def _end(life: SocialUser, home: int) -> Life:
    """End the stories of a partition, as its leader does when their time is over."""
    ledger = life.ledger
    known = {story for story in ledger.stories if partition_of(story) == home}
    for _ in range(TRIES_MAX):
        ledger.last_end[home] = NEVER
        outcome = yield Write(home, encode(stories.EndStories()), 0, "end stories", JUMP_MS)
        if not isinstance(outcome, Accepted):
            return
        if not _decode_count(outcome.result):
            ledger.ended |= known
            ledger.last_end[home] = life.client.now
            return


def check_stories(ledger: Ledger, rows: Reader) -> Iterator[tuple[str, str]]:
    """Check that nothing is left of stories that are over, that all others exist, and that views are counted
    once."""
    for story, author in ledger.stories.items():
        post, viewers = POSTS.get(rows, PostKey(story)), _viewers(rows, story)
        is_over = story in ledger.ended or not COUNTS.has(rows, CountsKey(author))
        count = stories.view_count(rows, story)
        if is_over and (post is not None or viewers or count):
            yield (
                "stories end",
                f"story {story} is over, but has {'a row, ' if post else ''}{len(viewers)} views",
            )
        is_later = ledger.told[story] > ledger.last_end.get(partition_of(story), 0)
        if is_later and post is None and not ledger.people[author].gone:
            yield "nothing acknowledged is lost", f"story {story} of {author}"
        if not len(set(viewers)) == len(viewers) == count:
            yield "views are counted once", f"story {story}: {count} views by {sorted(viewers)}"
        if {key.viewer for key, _ in STORY_VIEWS.scan(rows, story)} != set(viewers):
            yield "views are counted once", f"story {story}: the list of viewers is wrong"


def _viewers(rows: Reader, story: int) -> list[Any]:
    return [end.user for _, end in STORY_VIEWERS.scan(rows, story)]
