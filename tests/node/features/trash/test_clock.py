"""The time in which a member cannot restore an item does not count towards its age."""

import pytest

from node.features.accounts.commands import Suspend, Unsuspend
from node.features.accounts.pause_commands import RetireAccount
from node.features.deletion.commands import DeleteAccount
from node.features.moderation.decision_commands import UndoDecision
from node.features.trash.commands import ExpireTrash, next_expiry_ms
from node.runtime.site_settings import DAY_MS
from node.social import absences
from node.social.feature_levels import Level
from storage.ids import partition_of
from tests.node.features.hand_over.test_commands import School
from tests.node.features.trash.test_commands import listed, trash
from tests.node.social.moderation_fixture import MODERATOR, decide
from tests.node.social.social_fixture import rows_with

KEPT_MS = 30 * DAY_MS
ABSENCES = {
    "suspended": (Suspend, Unsuspend),
    "retired": (lambda user: RetireAccount(user, True), lambda user: RetireAccount(user, False)),
}


def expired_after(network, home, days):
    network.settle()
    network.now += days * DAY_MS
    count = network.run(home, ExpireTrash(KEPT_MS))
    network.settle()
    return count


@pytest.mark.parametrize("absence", ABSENCES)
@pytest.mark.parametrize("days_away", [5, 100])
def test_the_clock_stops_while_the_owner_is_absent(network, ann, absence, days_away, monkeypatch):
    monkeypatch.setattr(absences, "ITEMS_AT_ONCE", 2)
    leave, come_back = ABSENCES[absence]
    trash(network, ann, *(network.post(ann) for _ in range(3)))
    for _ in range(2):
        assert expired_after(network, ann, 10) == 0
        network.run(ann, leave(ann))
        assert expired_after(network, ann, days_away) == 0
        assert (next_expiry_ms(KEPT_MS, network.rows, partition_of(ann)) or network.now + 1) > network.now
        network.run(ann, come_back(ann))
    assert [expired_after(network, ann, days) for days in (9, 2)] == [0, 3]
    network.check()


def test_a_suspension_of_version_1_3_stops_it_too(network, ann):
    trash(network, ann, network.post(ann))
    network.level = Level.VERSION_1_3
    network.run(ann, Suspend(ann))
    network.level = Level.VERSION_1_4
    assert expired_after(network, ann, 40) == 0
    network.run(ann, Unsuspend(ann))
    assert [expired_after(network, ann, days) for days in (29, 2)] == [0, 1]


@pytest.mark.parametrize("ending", ["return", "take-over"])
def test_it_stops_for_the_photos_of_guests_in_another_partition(network, ending):
    school = School(network)
    owner, post = school.pupil, school.guests[0]
    school.hand_over(owner)
    trash(network, owner, post)
    assert expired_after(network, post, 10) == 0
    school.run(owner, Suspend(owner))
    assert expired_after(network, post, 100) == 0
    if ending == "return":
        school.run(owner, Unsuspend(owner))
    else:
        school.take_over(owner := school.heir)
    assert listed(network, owner) == [post]
    assert [expired_after(network, post, days) for days in (19, 2)] == [0, 1]


def test_it_stops_while_moderators_have_removed_the_post(network, ann):
    trash(network, ann, post := network.post(ann))
    assert expired_after(network, ann, 25) == 0
    decision = decide(network, ann, "remove", ("post", post))
    assert expired_after(network, ann, 10) == 0
    network.run(ann, UndoDecision(ann, decision, MODERATOR, False))
    assert [expired_after(network, ann, days) for days in (4, 2)] == [0, 1]


@pytest.mark.parametrize("has_returned", [False, True])
def test_a_deleted_account_leaves_no_clock(network, ann, has_returned):
    trash(network, ann, network.post(ann))
    network.run(ann, Suspend(ann))
    assert expired_after(network, ann, 40) == 0
    if has_returned:
        network.run(ann, Unsuspend(ann))
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert not rows_with(network.rows, ann)
