"""Random steps keep the three promises of `docs/users/README.md`, and the model notices known faults."""

from collections import Counter
from unittest.mock import ANY

import pytest
import trio
from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis.stateful import run_state_machine_as_test

from node.features.album_access.rows import stored_album
from node.features.albums import commands as album_commands
from node.features.albums import use_commands
from node.features.albums.commands import remove_photos
from node.features.library import album_actions, plans
from node.features.replacements import actions as replacements
from node.features.trash import photo_commands
from node.social import medium_uses, publication, upload_marks
from node.social.records import PhotoEdit
from tests import late
from tests.node import node_fixture
from tests.node.features.promises.steps import Steps

STEPS = 60
LANDING_EXAMPLES, RELEASE_EXAMPLES = 10, 40


@pytest.fixture
def explore(started_nodes, node, monkeypatch):
    """Failures are not shrunk, because that would take hours. Hypothesis prints the steps."""
    monkeypatch.setattr(node_fixture, "POLL_S", 0.002)
    late.switch(False)

    async def run(examples, first):
        done = Counter()
        chosen = settings(
            max_examples=examples, stateful_step_count=STEPS, phases=[Phase.generate], database=None,
            suppress_health_check=list(HealthCheck), report_multiple_bugs=False,
        )  # fmt: skip
        machine = seed(first)(lambda: Steps(node, started_nodes[0].database, done))
        await trio.to_thread.run_sync(lambda: run_state_machine_as_test(machine, settings=chosen))
        return done

    return run


@pytest.mark.slow
async def test_the_promises_hold(explore, tell):
    done = await explore(LANDING_EXAMPLES, 1)
    tell(f"{done.total()} requests of {len(done)} kinds")


@pytest.mark.release
@pytest.mark.slow
@pytest.mark.parametrize("first", [2, 3])
async def test_the_promises_hold_for_longer(explore, first, tell):
    done = await explore(RELEASE_EXAMPLES, first)
    tell(f"{done.total()} requests of {len(done)} kinds")


async def no_edit(*_):
    return PhotoEdit()


def first_medium(post, *_):
    return post.media[0].media


def remove_unless_trashed(apply, user, album_id, *photos):
    return [] if stored_album(apply, album_id).trashed else remove_photos(apply, user, album_id, *photos)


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
}


@pytest.mark.release
@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
async def test_the_model_finds_a_fault(explore, monkeypatch, fault):
    finding, *change = FAULTS[fault]
    monkeypatch.setattr(*change)
    with pytest.raises(AssertionError, match=finding):
        await explore(RELEASE_EXAMPLES, 1)
