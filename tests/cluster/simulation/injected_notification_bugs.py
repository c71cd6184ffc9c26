"""Bugs injected into notifications and push messages."""

from functools import partial

import msgspec

from cluster.simulation.options import Options
from node.features.accounts.push_subscription_commands import ClaimPush
from node.features.notifications.read_mark_commands import ReadNotifications
from node.simulation.workload import NotificationApplication
from node.social.stored_notifications import READ_STATES, ReadState, ReadStateKey, Withdraw
from tests.cluster.simulation.injected_bugs import injected_into
from tests.cluster.simulation.injected_story_bugs import _Machine, is_a

OPTIONS = Options(nodes=3, seconds=20, settle_seconds=15, partitions=3, clients=8, pause_ms=100)
injected = partial(injected_into, options=OPTIONS, application=NotificationApplication)


@injected("machine", "push messages are sent once")
class LetsTwoNodesClaimADevice(_Machine):
    def execute(self, apply, body):
        result = self._machine.execute(apply, body)
        return msgspec.msgpack.encode(True) if is_a(body, ClaimPush) else result


@injected("machine", "what was read stays read")
class MarksLessAsRead(_Machine):
    """A device with an older list makes newer notifications unread again."""

    def execute(self, apply, body):
        if is_a(body, ReadNotifications):
            user = msgspec.msgpack.decode(body, type=ReadNotifications).user
            state = READ_STATES.get(apply, ReadStateKey(user)) or ReadState()
            READ_STATES.put(apply, ReadStateKey(user), msgspec.structs.replace(state, up_to=0))
        return self._machine.execute(apply, body)


@injected("machine", "mentions are notified once")
class KeepsNotificationsOfDeletedComments(_Machine):
    def receive(self, apply, source, body):
        if not is_a(body, Withdraw):
            self._machine.receive(apply, source, body)
