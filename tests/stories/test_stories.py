"""Replays the stories in this directory, each on its own node."""

from pathlib import Path

import pytest

from tests.node.node_fixture import running
from tests.stories.players import Players

STORIES = sorted(Path(__file__).parent.glob("*.txt"))
CHEAP = ("accounts.argon2_memory_kib=64", "accounts.argon2_passes=1", "accounts.argon2_lanes=1")


@pytest.mark.slow
@pytest.mark.parametrize("story", STORIES, ids=lambda path: path.stem)
async def test_every_line_of_a_story_holds(story, tmp_path):
    async with running(tmp_path / "node", *CHEAP) as node:
        await Players(node).play(story.read_text("utf-8"))


def test_there_are_stories():
    assert STORIES
