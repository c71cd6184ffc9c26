"""The simulation finds every injected bug within a limited number of seeds, with one of the expected
checkers."""

import pytest

from cluster.simulation.build import PRODUCTION
from cluster.simulation.runner import run_one
from tests.cluster.simulation import (  # they add their own
    injected_blob_bugs,  # noqa: F401
    injected_booking_bugs,  # noqa: F401
    injected_bucket_bugs,  # noqa: F401
    injected_message_bugs,  # noqa: F401
    injected_notification_bugs,  # noqa: F401
    injected_row_bugs,  # noqa: F401
    injected_story_bugs,  # noqa: F401
    injected_topic_bugs,  # noqa: F401
    injected_trash_bugs,  # noqa: F401
)
from tests.cluster.simulation.injected_bugs import INJECTED_BUGS

SEEDS_TO_FIND_A_BUG_MAX = 40
# Seeds that found a bug before are tried first, because all seeds before them take up to a minute. When the
# simulated nodes behave differently, other seeds find it, and the summary of the tests says which.
FOUND_BY = {
    "AcceptsCommitsOfFormerMembers": 8,
    "AcceptsRestoredCopies": 4,
    "AcknowledgesBeforeFsync": 22,
    "AnswersReadsOfADeposedLeader": 5,
    "CollectsBlobsWithoutRows": 5,
    "DeletesBeforeTheNewOwnersHaveEverything": 4,
    "DeletesObjectsThatAreNewerThanItsRows": 5,
    "DropsObjectsThatWereNotBroughtBack": 10,
    "IgnoresRemovedLeaders": 10,
    "LeavesBeforeItIsDrained": 20,
    "LeavesRestoredPhotosOutOfAlbums": 9,
    "MovesPartitionsWithinAnEpoch": 5,
    "ProposesInAnyTerm": 9,
    "ReadsWithoutQuorum": 3,
    "TrimsBeforeDelivery": 6,
}
SEEDS_WITHOUT_THE_BUG = 10  # about every fourth history of these kinds finds its bug
SEEDS_TO_REPORT = 5  # if more were tried, the seed that found the bug is worth an entry above


def test_there_are_enough_injected_bugs():
    assert len(INJECTED_BUGS) >= 15


@pytest.mark.proof
@pytest.mark.release
@pytest.mark.parametrize("bug", sorted(INJECTED_BUGS))
def test_an_injected_bug_is_found(bug, tell):
    injected = INJECTED_BUGS[bug]
    seeds = dict.fromkeys((FOUND_BY.get(bug, 0), *range(SEEDS_TO_FIND_A_BUG_MAX)))
    for tried, seed in enumerate(seeds, 1):
        result = run_one(injected.application, injected.options, injected.build, seed)
        if result.detail:
            if tried > SEEDS_TO_REPORT:
                tell(f"found by seed {seed} after {tried - 1} others; write it into FOUND_BY")
            assert result.checker in injected.expected, result.detail
            return
    raise AssertionError(f"{bug} passed {SEEDS_TO_FIND_A_BUG_MAX} histories")


@pytest.mark.proof
@pytest.mark.release
@pytest.mark.parametrize("bug", ["CountsWhatItHasNotSynced", "IgnoresThePartnersTerm", "VotesTwice"])
def test_histories_that_aim_at_one_bug_pass_without_it(bug):
    injected = INJECTED_BUGS[bug]
    for seed in range(SEEDS_WITHOUT_THE_BUG):
        result = run_one(injected.application, injected.options, PRODUCTION, seed)
        assert not result.detail, result.detail
