"""Which files are accepted as resumable uploads: photos and videos up to their limits of size.

A file is checked by the type that the client declares, before it is uploaded, and by its first bytes as soon
as they are there. Only the bytes count in the end.
"""

from node.blobs.receiver import TooLarge
from node.features.video import support as video_support
from node.images.probe import (
    SUPPORTED_TYPES,
    VIDEO,
    VIDEO_TYPES,
    MediaType,
    declared,
    name_of,
    sniff,
    sniff_video,
)
from node.runtime.problems import CodedError
from node.runtime.settings import Media


class TypeNotAccepted(CodedError):
    """The file is neither a supported photo nor a supported video: the client's fault."""

    code = "unsupported_media"


class AcceptedTypes:
    def __init__(self, settings: Media) -> None:
        self._photo_bytes_max = settings.photo_bytes_max
        self._video_bytes_max = settings.video_bytes_max

    @property
    def bytes_max(self) -> int:
        """Return the size of the largest file that may be accepted."""
        return max(self._photo_bytes_max, self._video_bytes_max)

    def check_declared(self, content_type: str, size: int) -> None:
        """Reject a file that will not be accepted if it has the declared type. Raises TypeNotAccepted,
        TooLarge."""
        name = content_type.partition(";")[0].strip().lower()
        if name.startswith(VIDEO):
            self._check_video(f"this is declared as {name[:40]}", size)
        elif name.startswith("image/") and name != "image/*" and declared(name) is not None:
            self._check_photo(size)
        elif size > self.bytes_max:
            raise TooLarge(f"the file has {size} bytes, at most {self.bytes_max} are allowed")

    def check(self, head: bytes, size: int) -> MediaType:
        """Return the type of the file with these first bytes (SNIFF_BYTES, or all of a shorter one). Raises
        TypeNotAccepted, TooLarge."""
        photo = sniff(head)
        if photo is not None:
            self._check_photo(size)
            return photo
        video = sniff_video(head)
        if video is None:
            raise TypeNotAccepted(f"this is {name_of(head)}; send an image ({SUPPORTED_TYPES}) or a video")
        self._check_video(f"this is a video ({video.name})", size)
        return video

    def _check_photo(self, size: int) -> None:
        if size > self._photo_bytes_max:
            raise TooLarge(f"a photo has at most {self._photo_bytes_max} bytes, this one has {size}")

    def _check_video(self, what: str, size: int) -> None:
        if reason := video_support.missing():
            raise TypeNotAccepted(f"{what}, but {reason}; send an image ({SUPPORTED_TYPES})")
        if size > self._video_bytes_max:
            names = ", ".join(kind.name for kind in VIDEO_TYPES)
            raise TooLarge(
                f"a video ({names}) has at most {self._video_bytes_max} bytes, this one has {size}"
            )
