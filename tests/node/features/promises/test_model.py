"""Random steps keep the three promises of `docs/users/README.md`, and the model notices known faults."""

from functools import partial
from types import SimpleNamespace
from unittest.mock import ANY

import pytest
import trio
from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis.stateful import run_state_machine_as_test
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.album_access import consent_rows
from node.features.album_access.rows import Album, stored_album
from node.features.albums import commands as album_commands
from node.features.albums import use_commands
from node.features.albums.commands import remove_photos
from node.features.contests import access, deletion_commands
from node.features.contests.access import ContestAccess, _is_addressed
from node.features.contests.rows import ContestEntry
from node.features.guests import links
from node.features.guests import pages as guest_pages
from node.features.guests import views as guest_views
from node.features.hand_over import commands as hand_over_commands
from node.features.hand_over.tree_commands import give_tree
from node.features.library import album_actions, plans, text_actions
from node.features.library.text_actions import Writing, plan_writing
from node.features.media import text_commands
from node.features.media.text_commands import FileTexts, posts_with_texts
from node.features.replacements import actions as replacements
from node.features.stories import commands as story_commands
from node.features.trash import photo_commands
from node.social import guest_links, medium_uses, publication, story_rows, upload_marks, visibility
from node.social.custody import HandOver
from node.social.guest_links import GuestLink, _delete
from node.social.records import Media, PhotoEdit, Post
from storage.rows import Reader
from tests import late
from tests.node.features.promises.machine import Successes
from tests.node.features.promises.steps import Steps
from tests.node.features.wall_clock import advance_clock
from tests.node.node_fixture import running

STEPS = 60
LANDING_EXAMPLES, RELEASE_EXAMPLES = 7, 40
DAY_S = 1800  # of a story: far longer than an example, but too short for the trash and the deadlines


@pytest.fixture
async def node(tmp_path):
    """Access tokens outlast the days of stories."""
    async with running(tmp_path / "node", f"accounts.access_token_s={2 * DAY_S * STEPS}") as node:
        yield node


@pytest.fixture
def explore(started_nodes, node, monkeypatch):
    """Failures are not shrunk, because that would take hours. Hypothesis prints the steps."""
    monkeypatch.setattr(story_rows, "STORY_MS", DAY_S * 1000)
    pass_day = partial(advance_clock, monkeypatch, DAY_S)
    late.switch(False)

    async def run(examples, first):
        done = Successes()
        chosen = settings(
            max_examples=examples, stateful_step_count=STEPS, phases=[Phase.generate], database=None,
            suppress_health_check=list(HealthCheck), report_multiple_bugs=False,
        )  # fmt: skip
        machine = seed(first)(lambda: Steps(node, started_nodes[0], done, pass_day))
        await trio.to_thread.run_sync(lambda: run_state_machine_as_test(machine, settings=chosen))
        return done

    return run


@pytest.mark.slow
async def test_the_promises_hold(explore, tell):
    done = await explore(LANDING_EXAMPLES, 1)
    tell(str(done))


@pytest.mark.release
@pytest.mark.slow
@pytest.mark.parametrize("first", [2, 3])
async def test_the_promises_hold_for_longer(explore, first, tell):
    done = await explore(RELEASE_EXAMPLES, first)
    tell(str(done))
    assert not done.missing(), "these steps check nothing; give them more weight, or let them prepare more"


async def no_edit(*_):
    return PhotoEdit()


def first_medium(post, *_):
    return post.media[0].media


def remove_unless_trashed(apply, user, album_id, *photos):
    return [] if stored_album(apply, album_id).trashed else remove_photos(apply, user, album_id, *photos)


def to_all_posts(
    rows: Reader, media_id: int, medium: Media, texts: FileTexts | None, _only: int = 0
) -> dict[int, tuple[Post, Post]]:
    return posts_with_texts(rows, media_id, medium, texts)


def for_visitors_too(contest: ContestAccess, entry: ContestEntry, competes: bool) -> bool:
    return _is_addressed(contest, replace(entry, is_public=True), competes)


def give_whole_tree(apply: Apply, album_id: int, album: Album, change: HandOver, _group: int) -> None:
    give_tree(apply, album_id, album, change, 0)


def without_copy(user: int, album_id: int, media_id: int, rows: Reader) -> Writing | None:
    writing = plan_writing(user, album_id, media_id, rows)
    return writing._replace(effect="alone") if writing and "copy" in writing.effect else writing


def keep_profile_links(apply: Apply, user: int, ended: list[tuple[int, GuestLink]]) -> None:
    _delete(apply, user, [(link, row) for link, row in ended if row.post])


# What the model says about each fault, and the change that takes its fix out.
FAULTS = {
    "another photo": ("nobody put it|depends on the way", upload_marks, "marked_medium", first_medium),
    "private caption": ("a text reaches", plans, "_has_nothing_to_hide", lambda *_: True),
    "shared upload": ("a text reaches", plans, "_shareable", lambda _uses, photo, _circle: photo.posts),
    "private alt text": ("a text reaches", publication, "alt_in", lambda _, medium: medium.alt),
    "former readers": ("a text reaches", plans, "_was_seen_by", lambda *_: True),
    "unnoted readers": ("a text reaches", use_commands, "note_readers", lambda *_: None),
    "later caption": ("a text reaches", photo_commands, "texts_of", lambda _: ANY),
    "lost crop": ("crop is undone", replacements, "_kept_edit", no_edit),
    "trashed album": ("has removed it", album_commands, "remove_photos", remove_unless_trashed),
    "destroyed original": ("was destroyed", medium_uses, "needs_trash", lambda *_: False),
    "lost place": ("Undo has not", photo_commands, "_may_return", lambda *_: False),
    "upload as a post": ("depends on the way|a text reaches", album_actions, "is_upload", lambda _: False),
    "entry for visitors": ("reaches somebody|reaches visitors", access, "_is_addressed", for_visitors_too),
    "lost highlight": ("was destroyed", story_commands, "_keep", story_commands.end_story),
    "published draft": ("reaches somebody", publication, "is_draft", lambda _: False),
    "all are close": ("reaches somebody", visibility, "CLOSE_FRIENDS", SimpleNamespace(has=lambda *_: True)),
    "opened account": ("reaches somebody", consent_rows, "is_public", lambda reach: not reach.audience),
    "whole tree": ("an owner whom nobody chose", hand_over_commands, "give_tree", give_whole_tree),
    "private keywords": ("a text reaches", text_commands, "posts_with_texts", to_all_posts),
    "shared caption": ("a text reaches", text_actions, "plan_writing", without_copy),
    "revoked link": ("reaches somebody|revoked link", guest_links, "_delete", lambda *_: None),
    "profile link": ("reaches somebody.*'s profile", guest_links, "_delete", keep_profile_links),
    "guest's reach": ("a photo reaches somebody", guest_views, "is_given_for", lambda *_: True),
    "no password": ("without its password", guest_pages, "is_open", lambda *_: True),
    "no expiry": ("expired link", links, "now_ms", lambda: 0),
    "opened season": ("reaches somebody", deletion_commands, "restricted", lambda _, season, _r: season),
    "lost season": ("entry was destroyed", deletion_commands, "ends_with", lambda *_: True),
    "no hiding": ("reaches (somebody|visitors)", visibility, "_is_hidden_from", lambda *_: False),
}


@pytest.mark.release
@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
async def test_the_model_finds_a_fault(explore, monkeypatch, fault):
    finding, *change = FAULTS[fault]
    monkeypatch.setattr(*change)
    with pytest.raises(AssertionError, match=finding):
        await explore(RELEASE_EXAMPLES, 1)
