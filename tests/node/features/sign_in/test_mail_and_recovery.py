"""Waiting mails, confirmed addresses, and links for new passwords."""

import pytest

from node.features.accounts import second_factor_commands as second_factors
from node.features.accounts.second_factor_commands import SetRecoveryCodes
from node.features.accounts.session_commands import ChangePassword
from node.features.deletion.commands import DeleteAccount
from node.features.mail import address_commands as mail_addresses
from node.features.mail import queue_commands as mail_queue
from node.features.mail.address_commands import (
    CONFIRMATION_MS,
    UNCONFIRMED_MAX,
    ConfirmAddress,
    RemoveAddress,
    SetAddress,
)
from node.features.mail.queue_commands import (
    ATTEMPTS_MAX,
    CLAIM_MS,
    FAILED_MAX,
    MAILS_PER_USER_MAX,
    RETRY_MS,
    Claimed,
    ClaimMail,
    QueueMail,
    ReportMail,
)
from node.features.sign_in.recovery_commands import (
    ADMIN_LINK_MS,
    MAILED_LINK_MS,
    MAILS_MAX,
    Made,
    MailRecoveryLink,
    MakeRecoveryLink,
    UseRecoveryCode,
    UseRecoveryLink,
)
from node.social.people import credential
from storage.ids import partition_of
from tests.node.social.sign_in_fixture import CODES, LETTER, add_app, add_passkey, address, confirm, password
from tests.node.social.social_fixture import DAY_MS, SocialNetwork, refused


@pytest.fixture
def network():
    return SocialNetwork()


@pytest.fixture
def user(network):
    return network.sign_up("anna")


def due(network, user):
    return mail_queue.due(network.rows, partition_of(user), network.now, 100)


def claim(network, user, mail):
    """Claim a mail as `due` returned it; 0 if somebody else has."""
    owner, number, row = mail
    return network.run(user, ClaimMail(owner, number, row.due_ms), Claimed).attempt


def queue(network, user, life_ms=30 * DAY_MS):
    network.run(user, QueueMail(user, "ada@example.org", LETTER, life_ms))


# --- the queue -----------------------------------------------------------------------------------------
def test_two_nodes_do_not_send_the_same_mail(network, user):
    queue(network, user)
    (mail,) = due(network, user)
    attempt = claim(network, user, mail)
    assert attempt == 1 and not claim(network, user, mail) and not due(network, user)
    network.run(user, ReportMail(user, mail[1], attempt, "sent"))
    network.now += DAY_MS
    assert not due(network, user) and not mail_queue.failed_mails(network.rows, partition_of(user))


def test_the_mail_of_a_killed_node_is_sent_by_another(network, user):
    queue(network, user)
    (mail,) = due(network, user)
    first = claim(network, user, mail)
    network.now += CLAIM_MS
    (again,) = due(network, user)
    second = claim(network, user, again)
    assert (first, second) == (1, 2)
    network.run(user, ReportMail(user, mail[1], first, "failed", "late"))  # of the first node
    network.run(user, ReportMail(user, mail[1], second, "sent"))
    assert not mail_queue.failed_mails(network.rows, partition_of(user))


def test_a_mail_is_tried_again_less_and_less_often_and_then_fails(network, user):
    queue(network, user)
    started, waits = network.now, []
    while found := due(network, user):
        attempt = claim(network, user, found[0])
        reported = network.now
        network.run(user, ReportMail(user, found[0][1], attempt, "retry", "the server is away"))
        left = mail_queue.MAILS.get(network.rows, mail_queue.MailKey(user, found[0][1]))
        if left is None:
            break
        waits.append(left.due_ms - reported)
        network.now = left.due_ms
    assert len(waits) == ATTEMPTS_MAX - 1 and waits == sorted(waits) and waits[0] - 1 == RETRY_MS
    assert DAY_MS < network.now - started < 2 * DAY_MS
    (failed,) = mail_queue.failed_mails(network.rows, partition_of(user))
    assert (failed.user, failed.reason) == (user, "the server is away")


def test_a_useless_mail_is_not_sent(network, user):
    queue(network, user, life_ms=1000)
    network.now += 1000
    (mail,) = due(network, user)
    assert not claim(network, user, mail) and not due(network, user)
    assert len(mail_queue.failed_mails(network.rows, partition_of(user))) == 1


def test_the_queue_is_bounded(network, user):
    for _ in range(MAILS_PER_USER_MAX + 3):
        queue(network, user)
    network.now += 10
    assert len(due(network, user)) == MAILS_PER_USER_MAX
    for _ in range(2):
        for mail in due(network, user):
            network.run(
                user, ReportMail(user, mail[1], claim(network, user, mail), "failed", "no such mailbox")
            )
            queue(network, user)
        network.now += 10
    assert len(mail_queue.failed_mails(network.rows, partition_of(user))) == FAILED_MAX


# --- addresses -----------------------------------------------------------------------------------------
def test_an_address_counts_once_it_is_confirmed(network, user):
    wanted = address("ada@example.org")
    network.run(user, SetAddress(user, wanted, "de", LETTER))
    found = mail_addresses.read(network.rows, user)
    assert (found.confirmed, found.wanted, found.language) == (None, wanted, "de")
    ((_, _, mail),) = due(network, user)
    assert (mail.to, mail.link, mail.number) == ("ada@example.org", "address", found.link)
    refused("link_ended", network.run, user, ConfirmAddress(user, found.link + 1, LETTER))
    network.run(user, ConfirmAddress(user, found.link, LETTER))
    refused("link_ended", network.run, user, ConfirmAddress(user, found.link, LETTER))
    network.settle()
    assert mail_addresses.owners(network.rows, wanted.home, wanted.digest) == [user]


def test_a_new_address_replaces_the_old_one_which_gets_a_notice(network, user):
    confirm(network, user, "old@example.org")
    confirm(network, user, "new@example.org")
    old, new = address("old@example.org"), address("new@example.org")
    assert mail_addresses.owners(network.rows, old.home, old.digest) == []
    assert mail_addresses.owners(network.rows, new.home, new.digest) == [user]
    assert due(network, user)[-1][2].to == "old@example.org"
    network.run(user, RemoveAddress(user, LETTER))
    network.settle()
    assert mail_addresses.owners(network.rows, new.home, new.digest) == []


def test_a_link_that_confirms_an_address_expires(network, user):
    network.run(user, SetAddress(user, address("ada@example.org"), "", LETTER))
    link = mail_addresses.read(network.rows, user).link
    network.now += CONFIRMATION_MS
    refused("link_ended", network.run, user, ConfirmAddress(user, link, LETTER))


def test_nobody_can_send_many_mails_to_strangers(network, user):
    for number in range(UNCONFIRMED_MAX):
        network.run(user, SetAddress(user, address(f"{number}@example.org"), "", LETTER))
    network.run(user, RemoveAddress(user, LETTER))
    refused("rate_limited", network.run, user, SetAddress(user, address("x@example.org"), "", LETTER))


# --- new passwords -------------------------------------------------------------------------------------
def test_a_mailed_link_sets_one_password_and_keeps_the_second_factor(network, user):
    refused("not_found", network.run, user, MailRecoveryLink(user, LETTER))
    confirm(network, user)
    add_app(network, user)
    network.run(user, MailRecoveryLink(user, LETTER))
    mail = due(network, user)[-1][2]
    assert (mail.to, mail.link) == ("ada@example.org", "recovery")
    network.run(user, UseRecoveryLink(user, mail.number, "$new"))
    assert credential(network.rows, user).password_hash == "$new"
    assert second_factors.is_needed(network.rows, user)
    refused("link_ended", network.run, user, UseRecoveryLink(user, mail.number, "$again"))
    refused("link_ended", network.run, user, UseRecoveryLink(user, 0, "$again"))


def test_a_mailed_link_expires_and_is_replaced_by_the_next(network, user):
    confirm(network, user)
    network.run(user, MailRecoveryLink(user, LETTER))
    first = due(network, user)[-1][2].number
    network.run(user, MailRecoveryLink(user, LETTER))
    second = due(network, user)[-1][2].number
    refused("link_ended", network.run, user, UseRecoveryLink(user, first, "$"))
    network.now += MAILED_LINK_MS
    refused("link_ended", network.run, user, UseRecoveryLink(user, second, "$"))


@pytest.mark.parametrize("is_replaced", [True, False])
def test_a_mailed_link_ends_with_its_address(network, user, is_replaced):
    confirm(network, user)
    network.run(user, MailRecoveryLink(user, LETTER))
    link = due(network, user)[-1][2].number
    if not is_replaced:
        network.run(user, RemoveAddress(user, LETTER))
        refused("link_ended", network.run, user, UseRecoveryLink(user, link, "$"))
    confirm(network, user, "new@example.org")
    refused("link_ended", network.run, user, UseRecoveryLink(user, link, "$"))
    network.run(user, MailRecoveryLink(user, LETTER))
    network.run(user, UseRecoveryLink(user, due(network, user)[-1][2].number, "$"))


def test_an_unconfirmed_address_ends_with_the_password(network, user):
    network.run(user, SetAddress(user, address("thief@example.org"), "", LETTER))
    link = mail_addresses.read(network.rows, user).link
    network.run(user, UseRecoveryLink(user, network.run(user, MakeRecoveryLink(user, False), Made).link, "$"))
    refused("link_ended", network.run, user, ConfirmAddress(user, link, LETTER))


def test_others_cannot_flood_somebody_with_links(network, user):
    confirm(network, user)
    for _ in range(MAILS_MAX):
        network.run(user, MailRecoveryLink(user, LETTER))
    refused("rate_limited", network.run, user, MailRecoveryLink(user, LETTER))


def test_an_admins_link_can_remove_the_second_factor(network, user):
    add_app(network, user)
    add_passkey(network, user)
    kept = network.run(user, MakeRecoveryLink(user, False), Made)
    network.run(user, UseRecoveryLink(user, kept.link, "$1"))
    assert second_factors.is_needed(network.rows, user)
    made = network.run(user, MakeRecoveryLink(user, True), Made)
    assert ADMIN_LINK_MS - 10 < made.until_ms - network.now <= ADMIN_LINK_MS
    network.run(user, UseRecoveryLink(user, made.link, "$2"))
    assert not second_factors.is_needed(network.rows, user) and not second_factors.passkeys(
        network.rows, user
    )
    refused("not_found", network.run, user + 1, MakeRecoveryLink(user + 1, True))


def test_a_mailed_link_does_not_end_that_of_an_admin(network, user):
    confirm(network, user)
    add_app(network, user)
    made = network.run(user, MakeRecoveryLink(user, True), Made)
    network.run(user, MailRecoveryLink(user, LETTER))
    mailed = due(network, user)[-1][2].number
    network.run(user, UseRecoveryLink(user, made.link, "$1"))
    assert not second_factors.is_needed(network.rows, user)
    refused("link_ended", network.run, user, UseRecoveryLink(user, mailed, "$2"))


@pytest.mark.parametrize("by_admin", [False, True])
def test_links_end_when_the_password_changes(network, user, by_admin):
    confirm(network, user)
    if by_admin:
        link = network.run(user, MakeRecoveryLink(user, False), Made).link
    else:
        network.run(user, MailRecoveryLink(user, LETTER))
        link = due(network, user)[-1][2].number
    network.run(user, ChangePassword(user, 0, password(network, user), "$new"))
    refused("link_ended", network.run, user, UseRecoveryLink(user, link, "$stolen"))


def test_a_recovery_code_replaces_the_password_only_without_a_second_factor(network, user):
    network.run(user, SetRecoveryCodes(user, CODES))
    network.run(user, UseRecoveryCode(user, CODES[0], "$new"))
    assert credential(network.rows, user).password_hash == "$new"
    refused("wrong_code", network.run, user, UseRecoveryCode(user, CODES[0], "$again"))
    refused("wrong_code", network.run, 0, UseRecoveryCode(0, CODES[1], "$again"))
    add_app(network, user)
    refused("second_factor_needed", network.run, user, UseRecoveryCode(user, CODES[1], "$again"))
    assert CODES[1] in second_factors.read(network.rows, user).codes


def test_a_deleted_account_gets_no_mails(network, user):
    confirm(network, user)
    network.run(user, DeleteAccount(user))
    queue(network, user)
    assert not due(network, user)
    refused("not_found", network.run, user, MakeRecoveryLink(user, True))
