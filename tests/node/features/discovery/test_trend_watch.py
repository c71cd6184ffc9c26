"""Suggestions wait for a refresh of the trends only if it is quick, or the trends are very old."""

import pytest
import trio

from node.features.discovery.trend_watch import RECENT_S, TrendWatch


@pytest.mark.parametrize(
    ("refresh_s", "quiet_s", "waits"), [(0.01, 100, True), (1.0, 100, False), (1.0, 2 * RECENT_S, True)]
)
async def test_suggestions_after_a_quiet_time(autojump_clock, refresh_s, quiet_s, waits):
    refreshed = []

    class TimedWatch(TrendWatch):
        async def refresh(self):
            await trio.sleep(refresh_s)
            refreshed.append(trio.current_time())

    watch = TimedWatch(None, None)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(watch.run)
        await trio.sleep(quiet_s)
        await watch.recent()
        assert len(refreshed) == 1 + waits
        await trio.sleep(2 * refresh_s)
        assert len(refreshed) == 2
        nursery.cancel_scope.cancel()
