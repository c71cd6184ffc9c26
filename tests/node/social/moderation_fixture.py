"""Findings that reach the queue of the moderators without the feature that makes them, and functions of the
state machine that no command calls alone."""

from cluster.partition.apply import Apply
from cluster.partition.commands import Deliver, Delivery
from cluster.partition.keys import INBOX_CURSORS
from node.features.moderation.decision_commands import Decide, Decided
from node.features.moderation.decision_messages import Decision, Item
from node.social.keys import SITE_PARTITION
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import Overlay

SOURCE = 9000  # of these messages; no partition has this number
MODERATOR = 77
APPEAL_MS = 30 * 24 * 3600 * 1000


def report(network, *findings):
    """Deliver findings to the partition of the queue."""
    for finding in findings:
        accepted = INBOX_CURSORS.get(network.rows, INBOX_CURSORS.key(SITE_PARTITION, SOURCE))
        previous = accepted.sequence if accepted else 0
        network.now += 1
        delivery = Delivery(SOURCE, previous, previous + 1, encode(finding))
        network.apply(SITE_PARTITION, Deliver(network.now, network.level, bytes(16), (delivery,)))


def within(network, home, function, *arguments):
    """Call a function with an `Apply` for the partition of the id `home`, as a command would."""
    partition = network._partitions[partition_of(home)]
    rows = Overlay(network.rows)
    network.now += 1
    apply = Apply(
        partition.number, partition.head, rows, partition.head.applied, network.now, network.level, bytes(16)
    )
    result = function(apply, *arguments)
    rows.flush()
    network.rows.commit()
    network._mail.extend((partition.number, message) for message in apply.sent)
    network.on_changes(apply.changes)
    return result


def decide(network, user, actions, *items, reason="a reason", by=MODERATOR, as_admin=False, **more):
    """Decide about an account. `actions`: with a space between them; `items`: pairs (kind, id)."""
    content = Decision(
        tuple(actions.split()), tuple(Item(*one) for one in items), reason, by,
        more.pop("case", 0), more.pop("appeal_ms", APPEAL_MS),
    )  # fmt: skip
    return network.run(user, Decide(user, content, as_admin), Decided).decision
