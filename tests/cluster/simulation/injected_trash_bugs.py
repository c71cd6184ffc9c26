"""Bugs injected into the commands and messages of the trash."""

from functools import partial

import msgspec

from cluster.simulation.options import Options
from node.features.trash.commands import TrashItems
from node.simulation.workload import TrashApplication
from node.social import media
from node.social.album_uses import AlbumPhotosTrashed
from node.social.blob_references import send_drop
from node.social.records import POSTS
from tests.cluster.simulation.injected_bugs import injected_into
from tests.cluster.simulation.injected_story_bugs import _Machine, is_a

OPTIONS = Options(nodes=3, seconds=20, settle_seconds=15, partitions=3, clients=8, pause_ms=100)
injected = partial(injected_into, options=OPTIONS, application=TrashApplication)


@injected("machine", "restored photos have their files", "exactly once")
class ReleasesTheFilesOfTrashedPosts(_Machine):
    def execute(self, apply, body):
        result = self._machine.execute(apply, body)
        for item in msgspec.msgpack.decode(body, type=TrashItems).items if is_a(body, TrashItems) else ():
            post = POSTS.get(apply, POSTS.key(item.id))
            for entry in post.media if post and media.get(apply, post.author, post.media[0].media) else ():
                send_drop(apply, entry.original, entry.media)
        return result


@injected("machine", "albums follow the trash")
class LeavesRestoredPhotosOutOfAlbums(_Machine):
    def receive(self, apply, source, body):
        if not is_a(body, AlbumPhotosTrashed) or msgspec.msgpack.decode(body)[-1]:
            self._machine.receive(apply, source, body)
