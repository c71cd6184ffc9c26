"""Accounts that record how they came about, and accounts that wait: for a moderator, or for their owner."""

import pytest

from cluster.partition.apply import ROWS_PER_APPLY_MAX
from node.features.accounts import waiting_account_commands as waiting_accounts
from node.features.accounts.commands import SignedUp, SignUp, Suspend, Unsuspend
from node.features.accounts.session_commands import OpenSession
from node.features.accounts.waiting_account_commands import (
    APPLICANTS_MAX,
    APPLIED_MS,
    REJECTED_MS,
    DecideApplication,
)
from node.features.deletion.commands import DeleteAccount, SweepWaiting
from node.features.follows.commands import Follow
from node.features.sign_up import imported_account_commands as imported_accounts
from node.features.sign_up import invitation_commands as invitations
from node.features.sign_up.imported_account_commands import ClaimAccount, ImportAccount, ImportedAccount
from node.features.sign_up.invitation_commands import (
    GRACE_MS,
    HOLD_MS,
    Held,
    HoldInvitation,
    InviteAsMember,
    Made,
    RevokeOwnInvitation,
)
from node.features.sign_up.new_account_commands import Application, CreateAccount, Invited
from node.social import site_texts
from node.social.keys import SITE_PARTITION, DirectoryKey
from node.social.people import user_named
from node.social.records import DIRECTORY, USERS, UserMore
from node.social.site_texts import ACCEPTANCES_MAX, VERSIONS_MAX, AcceptTexts, Published, PublishText
from node.social.validation import INVITATIONS_EACH_MAX
from node.social.visibility import account_access
from storage.ids import partition_of
from tests.node.social.social_fixture import DAY_MS, SocialNetwork, refused

PERSON = b"p" * 16


@pytest.fixture
def network():
    return SocialNetwork()


def create(network, name, partition=3, *, accepted=0, invited=None, application=None):
    sign_up = SignUp(name, name.title(), "$", b"h" * 32, network.now + 10**10)
    return network.run_in(partition, CreateAccount(sign_up, accepted, invited, application), SignedUp)


def apply_for(network, name, partition=3):
    return create(network, name, partition, application=Application("I sing", "")).user


def account(network, user):
    return USERS.get(network.rows, USERS.key(user))


def import_one(network, name, person=PERSON, group="7a", days=30, partition=4):
    command = ImportAccount(name, name.title(), person, group, 77, network.now + days * DAY_MS)
    return network.run_in(partition, command, ImportedAccount)


def claim(network, user, accepted=0):
    command = ClaimAccount(user, "$new", accepted, b"h" * 32, network.now + 10**10)
    return network.run(user, command, SignedUp)


# --- sign-ups ------------------------------------------------------------------------------------------
def test_an_ordinary_sign_up_writes_the_same_rows_as_before():
    one, other = SocialNetwork(), SocialNetwork()
    create(one, "ada")
    other.run_in(3, SignUp("ada", "Ada", "$", b"h" * 32, other.now + 10**10))
    assert one.digest(3) == other.digest(3)


def test_an_account_records_its_invitation_and_the_accepted_texts(network):
    ada = create(network, "ada").user
    made = network.run(ada, InviteAsMember(ada, network.now + DAY_MS, "for Ben", 2), Made).invitation
    attempt = b"ben".ljust(16)
    held = network.run(made, HoldInvitation(made, attempt), Held)
    invited = Invited(made, attempt, held.until_ms, held.role, ada)
    ben = create(network, "ben", 5, accepted=4, invited=invited).user
    network.settle()
    assert account(network, ben).more == UserMore(invited_by=ada, invitation=made, accepted_terms=4)
    assert [number for number, _ in site_texts.acceptances(network.rows, ben)] == [4]
    assert invitations.people_invited_by(network.rows, ada) == [ben]
    assert invitations.list_all(network.rows) == []  # the admins' list has only their own
    network.now = held.until_ms + 1
    refused("invitation_expired", create, network, "cem", 5, invited=invited)


# --- applications --------------------------------------------------------------------------------------
def test_an_applicant_is_invisible_until_a_moderator_approves(network):
    ada, ben = create(network, "ada").user, apply_for(network, "ben")
    assert create(network, "cem", application=Application("x", "")).session == 0
    assert not account_access(network.rows, ben, ada).account
    refused("not_found", network.run, ben, Follow(ben, ada))
    refused("unauthenticated", network.run, ada, AcceptTexts(ben, 1))
    assert not DIRECTORY.has(network.rows, DirectoryKey(3, ben))
    assert next(waiting_accounts.undecided(network.rows, 3))[0] == ben
    changed_ms = account(network, ben).created_ms
    refused("forbidden", network.run, ben, OpenSession(ben, changed_ms, b"h" * 32, network.now + 10**9))
    network.run(ben, DecideApplication(ben, True))
    assert account_access(network.rows, ben, ada).account and DIRECTORY.has(
        network.rows, DirectoryKey(3, ben)
    )
    refused("not_found", network.run, ben, DecideApplication(ben, True))
    refused("not_found", network.run, ada, DecideApplication(ada, False))


def test_a_rejected_applicant_can_read_why_and_then_the_name_is_free(network):
    ben = apply_for(network, "ben")
    network.run(ben, DecideApplication(ben, False, "Members only."))
    refused("conflict", network.run, ben, DecideApplication(ben, False, "again"))
    found = waiting_accounts.find(network.rows, ben)
    assert (found.reason, found.until_ms - found.rejected_ms) == ("Members only.", REJECTED_MS)
    assert not list(waiting_accounts.undecided(network.rows, 3))
    refused("username_taken", create, network, "ben")
    network.now = found.until_ms
    assert waiting_accounts.is_due(network.rows, 3, network.now)
    network.run_in(3, SweepWaiting())
    network.settle()
    network.check_graph([], gone=[ben])
    assert create(network, "ben").user != ben


def test_a_moderator_can_change_a_rejection_into_an_approval(network):
    ben = apply_for(network, "ben")
    network.run(ben, DecideApplication(ben, False, "A mistake."))
    network.run(ben, DecideApplication(ben, True))
    assert account(network, ben).state == "active" and waiting_accounts.find(network.rows, ben) is None


def test_an_undecided_application_ends(network):
    ben = apply_for(network, "ben")
    network.now += APPLIED_MS - DAY_MS
    cem = apply_for(network, "cem")
    network.run_in(3, SweepWaiting())
    assert account(network, ben).state == "waiting"
    network.now += DAY_MS
    network.run_in(3, SweepWaiting())
    assert account(network, ben).state == "deleted" and account(network, cem).state == "waiting"


def test_a_suspension_does_not_replace_an_approval(network):
    ben = apply_for(network, "ben")
    network.run(ben, Unsuspend(ben))
    network.run(ben, Suspend(ben))
    network.run(ben, DecideApplication(ben, True))
    assert account(network, ben).state == "suspended"
    cem = apply_for(network, "cem")
    network.run(cem, Suspend(cem))
    network.run(cem, Unsuspend(cem))
    assert account(network, cem).state == "waiting"


def test_a_flood_of_applications_is_bounded(network):
    for number in range(APPLICANTS_MAX):
        apply_for(network, f"bot{number}")
    refused("unavailable", apply_for, network, "ben")
    apply_for(network, "ben", partition=4)
    create(network, "invited")  # others can still sign up
    refused("invalid_field", create, network, "x", 4, application=Application("x" * 1001, ""))


# --- imported lists ------------------------------------------------------------------------------------
def test_an_imported_account_waits_until_its_owner_has_a_password(network):
    made = import_one(network, "anna")
    assert (made.state, account(network, made.user).state) == ("new", "waiting")
    signed_up = claim(network, made.user, accepted=2)
    assert signed_up.user == made.user and signed_up.session
    found = account(network, made.user)
    assert (found.state, found.more) == ("active", UserMore(invited_by=77, accepted_terms=2))
    refused("invitation_used", claim, network, made.user)
    refused("invitation_used", claim, network, apply_for(network, "ben"))


def test_a_repeated_import_creates_nobody_twice(network):
    anna = import_one(network, "anna", days=10).user
    again = import_one(network, "anna", group="8a", days=30)
    assert (again.user, again.state) == (anna, "waiting")
    assert imported_accounts.find(network.rows, anna).group == "8a"
    network.now += 20 * DAY_MS
    network.run_in(4, SweepWaiting())
    claim(network, anna)
    assert import_one(network, "anna") == ImportedAccount(anna, "joined")
    refused("username_taken", import_one, network, "anna", person=b"q" * 16)
    create(network, "ben", 4)
    refused("username_taken", import_one, network, "ben")
    for bad in ({"days": 400}, {"days": -1}, {"group": "x" * 61}, {"person": b""}):
        refused("invalid_field", import_one, network, "cem", **bad)


def test_a_deleted_waiting_account_can_be_imported_again(network):
    anna = import_one(network, "anna").user
    network.run(anna, DeleteAccount(anna))
    network.settle()
    again = import_one(network, "anna")
    assert again.state == "new" and again.user != anna
    claim(network, again.user)
    network.run(again.user, DeleteAccount(again.user))
    refused("username_taken", import_one, network, "anna")  # others have seen this one


def test_an_unused_import_expires_and_can_be_repeated(network):
    anna = import_one(network, "anna", days=1).user
    network.now += DAY_MS
    refused("invitation_expired", claim, network, anna)
    network.run_in(4, SweepWaiting())
    assert user_named(network.rows, 4, "anna") is None
    assert import_one(network, "anna").state == "new"


# --- invitations by members ----------------------------------------------------------------------------
def invite(network, user, most=2, days=7):
    return network.run(user, InviteAsMember(user, network.now + days * DAY_MS, "", most), Made).invitation


def test_a_member_can_invite_a_limited_number_of_people(network):
    ada = create(network, "ada", SITE_PARTITION).user
    first = invite(network, ada)
    invite(network, ada)
    refused("too_many_invitations", invite, network, ada)
    network.run(ada, RevokeOwnInvitation(ada, first))
    invite(network, ada)
    assert len(invitations.made_by(network.rows, ada)) == 2  # the revoked one gave way
    refused("not_found", network.run, ada, RevokeOwnInvitation(ada, 1))
    refused("not_found", network.run, ada, RevokeOwnInvitation(ada, first))
    refused("unauthenticated", invite, network, apply_for(network, "ben"))
    refused("invalid_field", invite, network, ada, days=400)
    assert invitations.list_all(network.rows) == []


def test_ended_invitations_do_not_accumulate(network):
    ada = create(network, "ada").user
    for _ in range(5):
        made = invite(network, ada)
        network.run(made, HoldInvitation(made, bytes(16)))  # by a sign-up that ends as "unavailable"
        network.run(ada, RevokeOwnInvitation(ada, made))
        network.now += HOLD_MS + GRACE_MS + 1
    assert len(invitations.made_by(network.rows, ada)) == 1
    made = invite(network, ada)
    network.run(made, HoldInvitation(made, bytes(16)))
    network.run(ada, RevokeOwnInvitation(ada, made))
    invite(network, ada)
    refused("too_many_invitations", invite, network, ada)  # somebody may still be signing up


def test_an_invitation_of_a_suspended_member_is_invalid(network):
    ada = create(network, "ada").user
    made = invite(network, ada)
    network.run(ada, Suspend(ada))
    refused("invitation_unknown", network.run, made, HoldInvitation(made, bytes(16)))
    network.run(ada, Unsuspend(ada))
    network.run(made, HoldInvitation(made, bytes(16)))


def test_a_deleted_member_leaves_no_invitations(network, monkeypatch):
    ada = create(network, "ada").user
    for _ in range(INVITATIONS_EACH_MAX):
        made = invite(network, ada, most=INVITATIONS_EACH_MAX)
        network.run(made, HoldInvitation(made, bytes(16)))
    network.run(ada, DeleteAccount(ada))
    network.settle()
    assert not list(invitations.INVITATION_USES.scan(network.rows, made))
    assert invitations.find(network.rows, made) is None
    assert 5 * INVITATIONS_EACH_MAX < ROWS_PER_APPLY_MAX


# --- texts ---------------------------------------------------------------------------------------------
def publish(network, name="rules", text="Be kind.", important=False):
    return network.run_in(SITE_PARTITION, PublishText(7, name, text, important), Published).number


def test_one_number_counts_the_versions_of_all_texts(network):
    assert [
        publish(network),
        publish(network, "terms", important=True),
        publish(network, text="No cats."),
    ] == [
        1,
        2,
        3,
    ]
    found = site_texts.in_force(network.rows, SITE_PARTITION)
    assert (found.newest, found.important) == (3, 2)
    assert {name: (number, row.text) for name, (number, row) in found.texts.items()} == {
        "rules": (3, "No cats."),
        "terms": (2, "Be kind."),
    }
    for bad in (
        {"name": "poem"},
        {"text": "x" * 50_001},
        {"text": "\x07"},
        {"name": "minimum-age", "text": "x"},
        {"name": "minimum-age", "text": "9" * 5000},
    ):
        refused("invalid_field", publish, network, **bad)
    publish(network, "minimum-age", "16")


@pytest.mark.slow
def test_old_versions_give_way_but_not_those_in_force(network):
    terms = publish(network, "terms")
    for _ in range(VERSIONS_MAX + 5):
        newest = publish(network)
    numbers = [number for number, _ in site_texts.versions(network.rows, SITE_PARTITION)]
    assert len(numbers) == VERSIONS_MAX and numbers[0] == newest and numbers[-1] == terms


def test_users_accept_the_texts_up_to_a_number(network):
    ada = create(network, "ada").user
    for number in (2, 1, 2, *range(3, ACCEPTANCES_MAX + 10)):
        network.run(ada, AcceptTexts(ada, number))
    assert account(network, ada).more.accepted_terms == ACCEPTANCES_MAX + 9
    found = site_texts.acceptances(network.rows, ada)
    assert len(found) == ACCEPTANCES_MAX and found[0][0] == ACCEPTANCES_MAX + 9
    assert partition_of(ada) == 3
