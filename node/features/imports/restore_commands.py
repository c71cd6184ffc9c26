"""What an import brings back besides posts, and what no other command can write."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import commands as accounts
from node.features.accounts.mention_rows import ELSEWHERE, mention_times, put_mention_times
from node.features.album_access.rows import require_own_album
from node.features.albums.commands import TEXT_MAX
from node.features.stories.commands import AUDIENCES, CAPTION_MAX
from node.features.stories.highlight_commands import HIGHLIGHTS_MAX, STORIES_MAX, TITLE_MAX
from node.social.keys import PostKey
from node.social.media import check_text, replace
from node.social.post_states import is_gone, why_hidden
from node.social.publication import release
from node.social.published_texts import PublishedProse
from node.social.records import POSTS, Post, UserMore
from node.social.story_rows import HIGHLIGHTS, Highlight, HighlightKey, highlights_of, with_story
from node.social.text_links import possible_mentions
from node.social.visibility import require_active_user, story_of
from storage.ids import partition_of


class ImportHighlight(msgspec.Struct, array_like=True, frozen=True, tag=2110):
    """Makes a highlight of stories that were imported as drafts, or completes the one that an earlier import
    made. The stories are over, so only the highlight shows them. Returns whether it is new. Refused
    `invalid_field`, `conflict`."""

    author: int
    title: PublishedProse
    cover: int  # one of the stories; otherwise the first one
    stories: tuple[int, ...]


class ExpectForeignText(msgspec.Struct, array_like=True, frozen=True, tag=2111):
    """Sent before a profile or album gets a text from an archive, whose usernames mean nobody here. Refused
    `not_found`, `forbidden`, `invalid_field`."""

    user: int
    album: int  # 0: the profile
    text: str


class KeepFromServers(msgspec.Struct, array_like=True, frozen=True, tag=2112):
    """Opts an account out of federation, unless it has chosen already or other servers know it."""

    user: int


def import_highlight(apply: Apply, command: ImportHighlight) -> bool:
    author, title = command.author, command.title
    user = require_active_user(apply, author)
    check_text("title", title, TITLE_MAX)
    if not title.strip() or len(command.stories) > STORIES_MAX:
        raise Refused("invalid_field", f"a highlight has a title, and at most {STORIES_MAX} stories")
    stories = {story: post for story in command.stories if (post := _story(apply, author, story))}
    if not stories:
        raise Refused("invalid_field", "none of its stories was imported")
    known = highlights_of(apply, author)
    same = [pair for pair in known if pair[1].title == title and stories.keys() & {*pair[1].stories}]
    if not same and len(known) >= HIGHLIGHTS_MAX:
        raise Refused("conflict", f"you have {HIGHLIGHTS_MAX} highlights: delete one first")
    cover = command.cover if command.cover in stories else next(iter(stories))
    place = known[-1][1].place + 1 if known else 0
    highlight_id, highlight = same[0] if same else (apply.mint(), Highlight(title, cover, (), place))
    added = [story for story in stories if story not in highlight.stories][
        : STORIES_MAX - len(highlight.stories)
    ]
    for story_id in added:
        post = stories[story_id]
        if story := story_of(post):
            POSTS.put(apply, PostKey(story_id), with_story(post, highlights=story.highlights + 1))
        else:
            release(apply, user, story_id, with_story(post, ends_ms=post.created_ms, highlights=1))
    HIGHLIGHTS.put(
        apply, HighlightKey(author, highlight_id), replace(highlight, stories=(*highlight.stories, *added))
    )
    return not same


def _story(apply: Apply, author: int, story_id: int) -> Post | None:
    """Return a story of the author, or an imported draft that can become one."""
    post = POSTS.get(apply, PostKey(story_id)) if partition_of(story_id) == apply.partition else None
    if post is None or post.more is None or post.author != author or is_gone(post) or why_hidden(post):
        return None
    more = post.more
    if more.story is not None:
        return post if post.published or more.imported else None
    fits = len(post.media) == 1 and len(post.caption) <= CAPTION_MAX and more.audience in AUDIENCES
    return post if fits and more.draft and more.imported and not (more.unpublished or post.comments) else None


def expect_foreign_text(apply: Apply, command: ExpectForeignText) -> None:
    account = require_active_user(apply, command.user)
    check_text("text", command.text, TEXT_MAX)
    present = require_own_album(apply, command.album, command.user).text if command.album else account.bio
    item, kept = command.album or command.user, possible_mentions(present)
    times = {name: at_ms for name, at_ms in mention_times(apply, item).items() if name in kept}
    put_mention_times(apply, item, dict.fromkeys(possible_mentions(command.text) - kept, ELSEWHERE) | times)


def keep_from_servers(apply: Apply, command: KeepFromServers) -> None:
    account = require_active_user(apply, command.user)
    more = account.more or UserMore()
    if more.federates is None:
        accounts.put(apply, command.user, account, replace(account, more=replace(more, federates=False)))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    ImportHighlight: import_highlight,
    ExpectForeignText: expect_foreign_text,
    KeepFromServers: keep_from_servers,
}
