"""Sets the keywords of many media, and publishes the captions and keywords of their files.

Each action returns the failures by medium, when its result can be read. It raises Refused `conflict` until
all nodes are upgraded.
"""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final, Literal, NamedTuple

import msgspec

from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.checks.edit_locks import LOCKED, EditLocks
from node.features.checks.publishing import has_links, use_allowance
from node.features.media.text_commands import (
    ITEMS_MAX,
    OUTDATED,
    FileTexts,
    NewKeywords,
    NewTexts,
    Outcome,
    PublishFileTexts,
    SetKeywords,
    described_medium,
    own_files,
    posts_with_texts,
    publishing_posts,
)
from node.features.posts import preference_commands
from node.runtime.caller import Caller
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
from node.runtime.text_input import cleaned
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION
from node.social.media import READY, caption_in_file, keywords_of
from node.social.publication import published_keywords
from node.social.published_texts import marked_texts
from node.social.records import KEYWORD_MAX
from node.social.visibility import require_own_post
from storage.rows import Reader

log = get_logger("posts")
KEYWORDS_MAX: Final = 50  # of a medium: those of its file, and room for more
NO_ANSWER: Final = "the site could not confirm this one; send it again"


class _Effect(NamedTuple):
    """The posts and the texts through which others would see a medium's change."""

    posts: Sequence[int]
    new_texts: FileTexts


async def set_keywords(
    caller: Caller, media_ids: Sequence[int], keywords: Sequence[str], mode: Literal["set", "add", "remove"]
) -> dict[int, Refused]:
    """Keywords stay private, unless a post already publishes those of the medium."""

    def plan(rows: Reader, media_id: int) -> tuple[NewKeywords, _Effect]:
        medium = described_medium(rows, caller.user, media_id)
        if mode != "set" and medium.state != READY:
            raise Refused("conflict", f"the medium is {medium.state}; wait until it is ready")
        after = keywords_after(keywords_of(medium), keywords, mode)
        if len(after) > KEYWORDS_MAX:
            raise Refused("invalid_field", f"keywords: a photo has at most {KEYWORDS_MAX}")
        posts = publishing_posts(rows, media_id, medium)
        shown = {post_id: published_keywords(post)[media_id] for post_id, post in posts.items()}
        new = tuple(keyword for keyword in after if any(keyword not in old for old in shown.values()))
        changed = [post_id for post_id, old in shown.items() if old != after]
        return NewKeywords(media_id, after, bool(posts)), _Effect(changed, FileTexts(keywords=new))

    return await _change(caller, media_ids, plan, partial(SetKeywords, caller.user), "keywords")


def keywords_after(
    present: Iterable[str], keywords: Iterable[str], mode: Literal["set", "add", "remove"]
) -> tuple[str, ...]:
    """Return the keywords that `set_keywords` gives a medium with the `present` ones."""
    given = _by_folded(cleaned(keyword, KEYWORD_MAX) for keyword in keywords)
    kept = {} if mode == "set" else _by_folded(present)
    if mode == "remove":
        return tuple(keyword for folded, keyword in kept.items() if folded not in given)
    return tuple(_by_folded((*kept.values(), *given.values())).values())


def _by_folded(keywords: Iterable[str]) -> dict[str, str]:
    """The first spelling of a keyword counts."""
    spellings: dict[str, str] = {}
    for keyword in filter(None, keywords):
        spellings.setdefault(keyword.casefold(), keyword)
    return spellings


async def publish_file_texts(
    caller: Caller, media_ids: Sequence[int], publishes: bool, *, post: int = 0, is_edit: bool = True
) -> dict[int, Refused]:
    """Have the media's posts, or only `post`, publish their keywords, and take the file's caption if they
    have none. False withdraws the keywords. A medium that is not processed yet follows when it is."""

    def plan(rows: Reader, media_id: int) -> tuple[NewTexts, _Effect]:
        medium = described_medium(rows, caller.user, media_id)
        texts = FileTexts(caption_in_file(medium.more), keywords_of(medium)) if publishes else None
        posts = posts_with_texts(rows, media_id, medium, texts, post)
        if texts and all(before.caption for before, _ in posts.values()):
            texts = FileTexts(keywords=texts.keywords)
        effect = _Effect(list(posts) if is_edit else (), texts if texts and posts else FileTexts())
        return NewTexts(media_id, texts, medium.state == READY), effect

    command = partial(PublishFileTexts, caller.user, post=post, is_edit=is_edit)
    name = "" if post else "texts"  # The command of a post has used the key already.
    failures = await _change(caller, media_ids, plan, command, name)
    if processed := [media_id for media_id, refusal in failures.items() if refusal.detail == OUTDATED]:
        failures = {media_id: refusal for media_id, refusal in failures.items() if media_id not in processed}
        failures |= await _change(caller, processed, plan, command, name and "processed texts")
    return failures


def wants_file_texts(caller: Caller, choice: bool | None) -> bool:
    """Return the choice for an upload, or else the caller's default. Call this before anything is stored."""
    if choice:
        caller.node.database.require_level(Level.VERSION_1_3)
    if choice is not None:
        return choice
    with caller.node.database.read() as rows:
        return preference_commands.read(rows, caller.user).file_texts


async def publish_with_upload(caller: Caller, post: int, media_ids: Sequence[int], *, is_new: bool) -> None:
    """Publish the texts of a post's files. The post exists already, so a refused text only stays private."""
    failures = await publish_file_texts(caller, media_ids, True, post=post, is_edit=not is_new)
    for media_id, refusal in failures.items():
        log.info("file_texts_not_published", media=str(media_id), code=refusal.code)


async def choose_file_texts(caller: Caller, post: int, publishes: bool) -> None:
    """Publish or withdraw the texts of a post's files, without guests' files among the author's. Raises the
    first refusal; the others count."""
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        row = require_own_post(rows, post, caller.user)
        media_ids = (publishes and own_files(rows, row)) or [entry.media for entry in row.media]
    for refusal in (await publish_file_texts(caller, media_ids, publishes, post=post)).values():
        raise refusal


async def _change[Item: (NewKeywords, NewTexts)](
    caller: Caller,
    media_ids: Sequence[int],
    plan: Callable[[Reader, int], tuple[Item, _Effect]],
    command: Callable[[tuple[Item, ...]], msgspec.Struct],
    name: str,
) -> dict[int, Refused]:
    """With a `name`, the commands use the request's key, so that a probe changes nothing."""
    database, locks = caller.node.database, caller.node.get(EditLocks)
    database.require_level(Level.VERSION_1_3)
    await database.require_current(caller.home)
    await database.require_current(SITE_PARTITION)
    failures, items, texts = dict[int, Refused](), list[Item](), dict[int, FileTexts]()
    with database.read() as rows:
        for media_id in dict.fromkeys(media_ids):
            try:
                item, effect = plan(rows, media_id)
                if effect.posts and locks.has_open_item(rows, caller.user, effect.posts):
                    raise Refused("edit_locked", LOCKED)
                items.append(item)
                texts[media_id] = effect.new_texts
            except Refused as refusal:
                failures[media_id] = refusal
    failures |= await _check(caller, texts)
    waiting = allowed = tuple(item for item in items if item.media not in failures)
    while waiting:
        step = command(waiting[:ITEMS_MAX])
        try:
            outcomes = await caller.do(
                caller.home, step, list[Outcome], checked=step, retry=caller.retry if name else None,
                step=f"{name} {waiting[0].media}",
            )  # fmt: skip
        except Postponed:
            if waiting is allowed:
                raise
            return failures | {item.media: Refused("outcome_unknown", NO_ANSWER) for item in waiting}
        for item, outcome in zip(waiting, outcomes, strict=False):
            if outcome.code:
                failures[item.media] = Refused(outcome.code, outcome.detail)
        waiting = waiting[len(outcomes) :]
    await database.visible(caller.home)
    return failures


async def _check(caller: Caller, texts: dict[int, FileTexts]) -> dict[int, Refused]:
    """Check each medium's texts by themselves. A text that a moderator would have to read is refused."""
    refusals: dict[FileTexts, Refused] = {}
    for each in dict.fromkeys(texts.values()):
        try:
            await caller.check(each, counts=False)
        except Problem as problem:
            refusals[each] = Refused(problem.code, problem.detail)
    if linking := [each for each in texts.values() if each not in refusals and has_links(each.caption)]:
        try:
            await use_allowance(caller, "", [text for each in linking for text in marked_texts(each)])
        except Refused as refusal:
            refusals |= dict.fromkeys(linking, refusal)
    return {media_id: refusals[each] for media_id, each in texts.items() if each in refusals}
