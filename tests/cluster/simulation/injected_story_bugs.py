"""Bugs injected into the commands and the work of stories."""

from functools import partial

import msgspec

from cluster.simulation.options import Options
from node.features.stories.commands import SeeStories
from node.simulation.workload import StoryApplication
from node.social.story_rows import STORY_VIEWS, ForgetViews, StoryViewKey
from tests.cluster.simulation.injected_bugs import injected_into

OPTIONS = Options(nodes=3, seconds=20, settle_seconds=15, partitions=3, clients=8, pause_ms=100)
injected = partial(injected_into, options=OPTIONS, application=StoryApplication)


class _Machine:
    """The state machine; a subclass changes one of its functions."""

    def __init__(self, node, machine):
        self._machine = machine

    def __getattr__(self, name):
        return getattr(self._machine, name)


def is_a(body, type_):
    return msgspec.msgpack.decode(body)[0] == type_.__struct_config__.tag


@injected("machine", "views are counted once")
class ForgetsWhoHasSeenAStory(_Machine):
    """A second look at a story counts again."""

    def execute(self, apply, body):
        if is_a(body, SeeStories):
            for story, viewer in msgspec.msgpack.decode(body, type=SeeStories).views:
                STORY_VIEWS.delete(apply, StoryViewKey(story, viewer))
        return self._machine.execute(apply, body)


@injected("machine", "stories end")
class KeepsTheViewsOfEndedStories(_Machine):
    def continue_work(self, apply, work):
        return None if is_a(work, ForgetViews) else self._machine.continue_work(apply, work)
