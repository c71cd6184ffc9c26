"""Accounts that can be signed in to with more than a password."""

from node.features.accounts.second_factor_commands import Added, AddPasskey, SetApp, UsedChallenge
from node.features.accounts.session_commands import Opened
from node.features.mail.address_commands import Address, ConfirmAddress, SetAddress, read
from node.features.mail.queue_commands import Claimed, ClaimMail, Letter, ReportMail, due
from node.features.sign_in.second_step_commands import OpenWithApp, OpenWithPasskey, OpenWithRecoveryCode
from node.social.people import credential
from storage.ids import partition_of

LETTER = Letter("Subject", "Text with a {link}")
MONTH_MS = 30 * 24 * 3_600_000
CODES = tuple(bytes([number]) * 16 for number in range(1, 11))


def password(network, user):
    return credential(network.rows, user).changed_ms


def add_app(network, user, session=1, step=100):
    network.run(user, SetApp(user, session, b"salt" * 4, step, CODES))


def challenge(network, number):
    return UsedChallenge(bytes([number]) * 16, network.now + 300_000)


def add_passkey(network, user, number=1, session=1):
    used = UsedChallenge(b"added %10d" % number, network.now + 1000)
    command = AddPasskey(user, session, bytes([number]) * 100, 0, f"key {number}", True, used)
    return network.run(user, command, Added).passkey


def with_app(network, user, step, changed_ms=None):
    """The session that a code of this time step opens; 0 for a wrong code."""
    checked = password(network, user) if changed_ms is None else changed_ms
    return network.run(
        user, OpenWithApp(user, checked, step, b"h" * 32, network.now + MONTH_MS), Opened
    ).session


def with_code(network, user, code):
    command = OpenWithRecoveryCode(user, password(network, user), code, b"h" * 32, network.now + MONTH_MS)
    return network.run(user, command, Opened).session


def with_passkey(network, user, passkey, used, *, count=0, changed_ms=0):
    command = OpenWithPasskey(user, changed_ms, passkey, count, used, b"h" * 32, network.now + MONTH_MS)
    return network.run(user, command, Opened).session


def address(text, home=2):
    return Address(text, text.encode().ljust(16, b".")[:16], home)


def confirm(network, user, text="ada@example.org"):
    """Give the user a confirmed address."""
    network.run(user, SetAddress(user, address(text), "en", LETTER))
    network.run(user, ConfirmAddress(user, read(network.rows, user).link, LETTER))
    network.settle()


def mail_of(network, user, outcome):
    """Claim the oldest mail of the user's partition, and report this outcome."""
    owner, number, row = due(network.rows, partition_of(user), network.now, 1)[0]
    attempt = network.run(user, ClaimMail(owner, number, row.due_ms), Claimed).attempt
    network.run(user, ReportMail(owner, number, attempt, outcome, "a reason"))
