"""Short runs of the fuzzers of links, with one seed; `make fuzz` runs them for longer."""

import pytest

from tests.fuzz import frames, handshakes


@pytest.mark.slow
@pytest.mark.parametrize("fuzzer", [frames, handshakes])
def test_a_short_run_finds_nothing(fuzzer):
    assert fuzzer.main(0.5, 42) == 0
