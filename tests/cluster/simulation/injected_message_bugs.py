"""Bugs injected into conversations, for `test_injected_bugs.py`."""

from node.features.messages.commands import OpenConversation, Opened, opened
from node.features.state_machine import social_machine
from node.simulation.workload import MessageApplication
from node.social.conversation_rows import CONVERSATIONS, ConversationKey, pair_id
from node.social.state_machine import encode
from storage.ids import partition_of
from tests.cluster.simulation.injected_bugs import FEW_PARTITIONS, inject


def open_always(apply, command, conversation):
    opening = Opened(conversation, command.user, command.other, "accepted")
    apply.send(partition_of(conversation), encode(opening))
    return conversation


class OpensAgain(MessageApplication):
    """A conversation that exists is replaced by a new one, so its messages are counted from 1 again."""

    def machine(self):
        machine = social_machine()

        def open_again(apply, source, message):
            key = ConversationKey(message.conversation)
            if CONVERSATIONS.has(apply, key):
                CONVERSATIONS.delete(apply, key)
            opened(apply, source, message)

        machine._messages[Opened] = open_again
        machine._commands[OpenConversation] = lambda apply, command: open_always(
            apply, command, pair_id(command.user, command.other)
        )
        return machine


class GivesEachSideAConversation(MessageApplication):
    """The id does not follow from the two people."""

    def machine(self):
        machine = social_machine()
        machine._commands[OpenConversation] = lambda apply, command: open_always(apply, command, apply.mint())
        return machine


inject("OpensAgain", ("messages once and in order", "unread messages"), FEW_PARTITIONS, OpensAgain)
inject("GivesEachSideAConversation", ("one conversation",), FEW_PARTITIONS, GivesEachSideAConversation)
