"""Decides which files of photos are made next: larger sizes, and other formats.

Requested files come first: downloads of originals, then the newest request before older ones, because a
reader who has waited long has gone on. The files of new posts follow while the node is idle. All files of a
photo that are waiting become one task, because they need only one decoding. Pure: the caller gives the time.
"""

from collections import OrderedDict, deque
from typing import Final, NamedTuple

from node.social.media import ORIGINAL

REQUESTED_MAX: Final = 256  # photos; the oldest requests are dropped, and repeated by the next reader
POSTS_MAX: Final = 1000  # new posts; their files are made on request if they are dropped
POST_DELAY_S: Final = 30.0  # after the publication, when followers look at the post
FAILED_MAX: Final = 1000  # files
FAILED_S: Final = 600.0  # before a file that could not be made is tried again


class Photo(NamedTuple):
    owner: int
    media: int


class Task(NamedTuple):
    photo: Photo
    names: tuple[str, ...]  # of `variant_specs.DERIVED`


class DerivedQueue:
    def __init__(self) -> None:
        self._requested: OrderedDict[Photo, dict[str, None]] = OrderedDict()  # oldest first
        self._running: dict[Photo, set[str]] = {}
        self._posts: deque[tuple[float, int]] = deque()  # when it is due, and the post
        self._failed: OrderedDict[tuple[Photo, str], float] = OrderedDict()

    def __len__(self) -> int:
        """Return the number of photos for which somebody waits."""
        return len(self._requested)

    def request(self, photo: Photo, name: str, now: float) -> bool:
        """Ask for a file. Returns whether it will be made: not if it failed a moment ago."""
        if self._failed.get((photo, name), 0.0) > now:
            return False
        if name not in self._running.get(photo, ()):
            self._requested.setdefault(photo, {})[name] = None
            self._requested.move_to_end(photo)
            if len(self._requested) > REQUESTED_MAX:
                self._requested.popitem(last=False)
        return True

    def take(self) -> Task | None:
        """Return the next requested task. Call `finish` after it."""
        for photo, names in self._requested.items():
            # Somebody waits for the download of an original, and it is only copied.
            if ORIGINAL in names and photo not in self._running:
                del names[ORIGINAL]
                if not names:
                    del self._requested[photo]
                self._running[photo] = {ORIGINAL}
                return Task(photo, (ORIGINAL,))
        for photo in reversed(self._requested):
            if photo not in self._running:  # its next files are made from one decoding, too
                requested = tuple(self._requested.pop(photo))
                self._running[photo] = set(requested)
                return Task(photo, requested)
        return None

    def finish(self, task: Task, failed_at: float | None = None) -> None:
        """End a task; `failed_at` is the time if the photo was at fault."""
        del self._running[task.photo]
        if failed_at is not None:
            for name in task.names:
                self._failed[task.photo, name] = failed_at + FAILED_S
            while len(self._failed) > FAILED_MAX:
                self._failed.popitem(last=False)

    def add_post(self, post: int, now: float) -> None:
        """Note a new post."""
        self._posts.append((now + POST_DELAY_S, post))
        if len(self._posts) > POSTS_MAX:
            self._posts.popleft()

    def take_post(self, now: float) -> int | None:
        """Return the next new post that is due; call this while the node is idle."""
        if self._posts and self._posts[0][0] <= now:
            return self._posts.popleft()[1]
        return None
