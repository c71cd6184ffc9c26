"""Which clock is wrong, judged by the times in frames."""

from cluster.members.clock_offsets import SAMPLE_INTERVAL_MS, SHARE_MS, STALE_MS, Clocks, Pauses

NOW = 1_800_000_000_000


def add_sample(clocks, peer, ahead, way=5, ticks=0):
    clocks.add_sample(peer, NOW + ahead - way, NOW, ticks)


def test_a_slow_network_makes_no_clock_wrong():
    clocks = Clocks()
    for number, way in enumerate((3000, 2, 900)):  # delayed by the network, except once
        add_sample(clocks, b"a", 0, way, ticks=number)
        add_sample(clocks, b"b", 20, way, ticks=number)
    assert abs(clocks.off_ms(10)) < 50 and not clocks.is_off(10)


def test_a_wrong_clock_is_recognised_by_all_and_misleads_nobody():
    mine_is_ahead = Clocks()
    for peer in (b"a", b"b"):
        add_sample(mine_is_ahead, peer, -800)
    assert max(map(abs, mine_is_ahead.peers_off_ms(0).values())) <= 10
    assert 790 <= mine_is_ahead.off_ms(0) <= 810 and mine_is_ahead.is_off(0)
    for wrong in (-9000, 9000):
        another_is_off = Clocks()
        add_sample(another_is_off, b"a", wrong)
        add_sample(another_is_off, b"b", 10)
        off = another_is_off.peers_off_ms(0)
        assert not another_is_off.is_off(0) and abs(off[b"a"]) > 8000 and abs(off[b"b"]) < 50
        add_sample(another_is_off, b"c", -10)
        assert not another_is_off.is_off(0)


def test_on_busy_machines_no_clock_seems_wrong():
    clocks = Clocks()
    for peer in (b"a", b"b"):  # their frames waited for 900 ms, and so do all others
        add_sample(clocks, peer, 0, way=900)
    assert clocks.off_ms(0) == 900
    clocks.round_trip_ms = 1000
    assert clocks.off_ms(0) == 0
    add_sample(clocks, b"c", -9000, way=900)
    assert clocks.peers_off_ms(0)[b"c"] == -8000, "a clock that is wrong by more is still found"


def test_two_clocks_cannot_be_judged():
    clocks = Clocks()
    add_sample(clocks, b"a", -9000)
    assert clocks.off_ms(0) == 0 and not clocks.peers_off_ms(0)


def test_samples_are_taken_at_intervals_and_expire():
    clocks = Clocks()
    assert clocks.needs_sample(b"a", 0)
    for peer in (b"a", b"b"):
        add_sample(clocks, peer, 9000, ticks=0)
    assert not clocks.needs_sample(b"a", SAMPLE_INTERVAL_MS - 1) and clocks.needs_sample(
        b"a", SAMPLE_INTERVAL_MS
    )
    assert clocks.is_off(STALE_MS)
    assert not clocks.is_off(STALE_MS + 1)
    for peer in (b"a", b"b"):  # the clocks were corrected: old samples expire
        add_sample(clocks, peer, 0, ticks=STALE_MS + 1)
    assert not clocks.is_off(STALE_MS + 2)


def test_frames_that_wait_for_a_paused_process_do_not_make_its_clock_wrong():
    """The process runs for 100 ms of every 2 s, so its frames queue up."""
    clocks, pauses = Clocks(), Pauses()
    for ticks in range(2000, 30_000, 2000):
        pauses.timer_fired(ticks - 1900, ticks)
        for peer in (b"a", b"b"):
            clocks.add_sample(peer, sent=ticks // 2, now=ticks, ticks=ticks)
    assert clocks.is_off(ticks)
    clocks.round_trip_ms = pauses.delay_ms(ticks)
    assert clocks.off_ms(ticks) == 0 and pauses.percent(ticks) == 95
    assert pauses.delay_ms(ticks + SHARE_MS) == 2 * 1900  # it has caught up, but old samples remain
    later = ticks + STALE_MS + 1
    assert pauses.delay_ms(later) == pauses.percent(later) == 0
