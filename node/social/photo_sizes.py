"""The sizes and formats in which photos are shown.

The four sizes of VARIANTS exist for every photo, as WebP and JPEG. All other files are made on request, and
have names such as `xlarge.avif`. A size that is larger than the photo has the photo's own pixels, so the
smallest of such sizes stands for all of them.
"""

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from node.social.records import VARIANTS, DerivedBlob, VariantPair

# The longest edge of each size in pixels; thumbnails are squares.
EDGES: Final = {"thumbnail": 150, "small": 320, "medium": 640, "large": 1080, "xlarge": 2048, "xxlarge": 4096}
LARGER: Final = ("xlarge", "xxlarge")  # made on request in all formats
THUMBNAIL: Final = "thumbnail"
FORMATS: Final = ("avif", "webp", "jpeg")
_SCALED: Final = tuple(size for size in EDGES if size != THUMBNAIL)
LOGO_NAMES: Final = ("logo.png", "icon-192.png", "icon-512.png", "maskable-512.png")
_STAND_IN: Final = b"remote\0\0"  # no hash begins so, except by a chance of one in 2^64
STAND_IN_FILES: Final = (  # their positions are stored
    *(f"{size}.{form}" for size in (*VARIANTS, "xlarge") for form in ("webp", "jpeg")),
    "video.mp4",
)


class RemoteName(NamedTuple):
    owner: int
    media: int
    file: str  # one of STAND_IN_FILES


def stand_in(owner: int, media: int, file: str) -> bytes:
    """Return what takes the place of a hash for a file of another server. So its URL looks like any other,
    and is known before the file has been fetched."""
    numbers = (owner, media, STAND_IN_FILES.index(file))
    return _STAND_IN + b"".join(number.to_bytes(8, "big") for number in numbers)


def remote_name(digest: bytes) -> RemoteName | None:
    """Return what a stand-in names; None for the hash of a blob."""
    if not digest.startswith(_STAND_IN):
        return None
    owner, media, file = (int.from_bytes(digest[at : at + 8], "big") for at in (8, 16, 24))
    return RemoteName(owner, media, STAND_IN_FILES[file]) if file < len(STAND_IN_FILES) else None


def exact_size(size: str, width: int, height: int) -> str:
    """Return the size that stands for `size`, which a photo of `width` × `height` pixels may not fill."""
    longest = max(width, height)
    if size == THUMBNAIL or EDGES[size] <= longest:
        return size
    return next((scaled for scaled in _SCALED if EDGES[scaled] >= longest), size)


def has_size(size: str, width: int, height: int) -> bool:
    """Return whether a photo has more pixels than the next smaller size."""
    return exact_size(size, width, height) == size


def files_of(variants: Iterable[VariantPair], derived: Iterable[DerivedBlob]) -> dict[str, bytes]:
    """Return the existing files of a photo, by name."""
    files = {file.name: file.blob for file in derived}
    for size, pair in zip(VARIANTS, variants, strict=False):
        files[f"{size}.webp"], files[f"{size}.jpeg"] = pair.webp, pair.jpeg
    return files


def next_best(size: str, form: str, files: Mapping[str, bytes]) -> str:
    """Return the name of the file that is shown while `size` in this format does not exist: of the largest
    size up to it, in the same format if possible. All browsers that know AVIF know WebP too."""
    sizes = (
        [size]
        if size == THUMBNAIL
        else [scaled for scaled in reversed(_SCALED) if EDGES[scaled] <= EDGES[size]]
    )
    forms = ("jpeg",) if form == "jpeg" else dict.fromkeys((form, "webp"))
    return next(name for candidate in sizes for kind in forms if (name := f"{candidate}.{kind}") in files)
