"""How often a leader looks for work that is due."""

from types import SimpleNamespace

import pytest
import trio

from node.features.library.index_commands import FillLibraries
from node.runtime.leader_tasks import propose_when_due
from node.social.feature_levels import Level


async def no_wait(*_):
    pass


@pytest.mark.parametrize(
    ("is_migration", "expected"),
    [(False, [102, 104, 106, 108, 110, 112]), (True, [102, 106, 114, 130, 160, 190])],
)
async def test_only_the_checks_of_a_migration_become_rarer_after_an_upgrade(
    autojump_clock, is_migration, expected
):
    busy = SimpleNamespace(count=0, wait=no_wait)
    database, checks = SimpleNamespace(level=Level.VERSION_1_3 - 1, activity=busy), []
    times = SimpleNamespace(idle_s=0, due=lambda: checks.append(trio.current_time()) or [])

    async def upgrade():
        await trio.sleep(101)
        database.level = Level.VERSION_1_3

    async with trio.open_nursery() as nursery:
        nursery.start_soon(upgrade)
        with trio.move_on_after(200):
            await propose_when_due(
                database, [(times, FillLibraries())], interval_s=2, is_migration=is_migration, done="filled"
            )
    assert checks[:6] == expected
