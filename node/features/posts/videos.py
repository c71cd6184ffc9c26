"""What a page contains for a video; pure.

Scripts write the same (`static/pictures.js`); a test compares them.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from node.features.posts.video_views import VideoView
from node.features.posts.views import MediaView

# The texts that count the media of a post, and those that name their author.
OF_AUTHOR: Final = {"photos": "photo_of", "films": "film_of", "mixed": "mixed_of"}


def video_json(video: VideoView) -> str:
    """Return a video as its player reads it. Scripts write whole numbers without a fraction."""
    fields = msgspec.to_builtins(video)
    if video.duration_s.is_integer():
        fields["duration_s"] = int(video.duration_s)
    return msgspec.json.encode(fields).decode()


def length_text(seconds: float) -> str:
    """Return a length, such as 1:05 or 1:00:00."""
    minutes, rest = divmod(int(seconds), 60)
    hours, minutes = divmod(minutes, 60)
    return f"{hours}:{minutes:02}:{rest:02}" if hours else f"{minutes}:{rest:02}"


def album_text(media: Sequence[MediaView]) -> str:
    """Return the name of the text that counts the photos and videos of a post."""
    videos = sum(medium.video is not None for medium in media)
    return "photos" if not videos else "films" if videos == len(media) else "mixed"
