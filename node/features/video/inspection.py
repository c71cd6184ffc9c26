"""The first look at a video: its facts and a poster; and a short preview without sound. Runs in worker
processes."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import datetime
from fractions import Fraction
from heapq import heappop, heappush
from itertools import chain, pairwise
from pathlib import Path
from typing import Any, Final

import av.error
from av.packet import Packet
from av.video.frame import VideoFrame
from blake3 import blake3
from PIL import Image, ImageStat

from node.features.video.filters import Pictures
from node.features.video.jobs import (
    Inspected,
    InspectVideo,
    MadePreview,
    MakePreview,
    OutputFile,
)
from node.features.video.parts_file import PartsFile
from node.features.video.recipes import VideoFacts
from node.features.video.streams import (
    HDR,
    MICROSECONDS,
    STILL_S,
    UNINDEXED,
    Original,
    is_sideways,
    loses_sound,
    opened,
    refusing,
    square_size,
    turning,
)
from node.images.list_matching import ForbiddenPictures
from node.images.variant_specs import SCALED, ImageRefused, Processed
from node.images.variants import make_variants
from node.social.media import VIDEO_SECONDS_MAX

PIXELS_MAX: Final = 16_000_000  # 5.3K of action cameras; larger ones would need too much memory
POSTER_CANDIDATES: Final = 5  # key frames: the one with most contrast is no black or blank one
POSTER_AFTER_S: Final = 5  # at the latest
CONTRAST_SIZE: Final = (64, 36)
PREVIEW_S: Final = Fraction(5, 2)
PREVIEW_RATE: Final = 8  # frames per second
PREVIEW_EDGE: Final = 240  # pixels, of the shorter edge
PREVIEW_QUALITY: Final = 40
PREVIEW_SPEED: Final = 9  # of the AVIF encoder, from 0 to 10
KEY_FRAMES_S_MAX: Final = 10  # between key frames of a video that is copied: players seek to them
COPIED_RATE_MAX: Final = 62  # frames per second; phones do not play slow motion as it was recorded
UNIT_TYPE: Final = 31  # bits of the first byte of a unit of H.264; IDR pictures have the type 5
IDR: Final = 5
PARAMETERS: Final = 7  # the type of the unit with the size of the pictures
KEY_FRAMES_COMPARED: Final = 8  # to find a change of size; each may need another part of the original
PLACES_COMPARED: Final = 16  # in a file without an index, to find times that start again
TIMED_BYTES_MAX: Final = 16 << 20  # at the end of a file, in which still pictures are looked for
UNREADABLE: Final = "No picture of this video can be read. It may be incomplete; upload it again"
# Frames that are compared with lists of forbidden pictures, besides the poster. Each may need another part of
# the original.
FRAMES_CHECKED: Final = 12
CHECKED_SIZE: Final = (256, 256)
# Larger files are only compared by their pictures, because reading them would delay their post.
DIGEST_BYTES_MAX: Final = 256 << 20
TIME_TAGS: Final = ("com.apple.quicktime.creationdate", "creation_time")  # an export changes only the second
UNSET_YEAR: Final = 1970  # clocks that were never set begin then, or earlier
READ_BYTES: Final = 1 << 20
PROGRESSIVE: Final = (0, 1)  # field orders of FFmpeg: unknown and progressive


def inspect(job: InspectVideo) -> Inspected:
    """Raises ImageRefused if the video cannot be shown, and the errors of `make_variants`."""
    file = PartsFile(job.source, job.parts)
    try:
        with opened(file, job.mime) as original:
            poster = _poster(original)
            with refusing(UNREADABLE):
                facts = _facts(original, poster)
                processed = _variants(original, poster, facts, job.into)
                forbidden = ForbiddenPictures(job.lists)
                listed = forbidden.find(lambda: _bytes(file), _checked_frames(original, poster, facts))
            has_tracks = bool(original.container.streams.audio)
            taken = time_taken(original.container.metadata)
        is_silenced = has_tracks and loses_sound(file, job.mime)
    finally:
        file.close()
    return Inspected(facts, processed, listed, is_silenced, taken)


def time_taken(metadata: Mapping[str, str]) -> str:
    """Return the time of the recording as `Video.taken` has it, or ""."""
    for tag in TIME_TAGS:
        with suppress(KeyError, ValueError):
            time = datetime.fromisoformat(metadata[tag])
            if time.year > UNSET_YEAR:
                return time.isoformat().replace("+00:00", "Z")
    return ""


def make_preview(job: MakePreview) -> MadePreview:
    """Raises ImageRefused."""
    file = PartsFile(job.source, job.parts)
    try:
        with opened(file, job.mime) as original, refusing(UNREADABLE):
            size = job.width, job.height
            return MadePreview(_preview(original, size, job.duration_ms, job.paths()[0]))
    finally:
        file.close()


def _facts(original: Original, frame: VideoFrame) -> VideoFacts:
    stream = original.video
    width, height = square_size(original, frame)
    if frame.width * frame.height > PIXELS_MAX:
        raise ImageRefused(f"This video has {frame.width} × {frame.height} pixels; at most 5K is supported.")
    if is_sideways(turning(frame)):
        width, height = height, width
    if original.container.format.name in UNINDEXED and _starts_again(original):
        raise ImageRefused("This file has several recordings with their own times; convert it to MP4.")
    duration = original.duration()
    if duration > VIDEO_SECONDS_MAX:
        raise ImageRefused(
            f"This video is longer than {VIDEO_SECONDS_MAX // 3600} hours; upload it in parts."
        )
    kbit_s = (stream.codec_context.bit_rate or original.container.bit_rate or 0) // 1000
    return VideoFacts(
        width,
        height,
        max(1, round(duration * 1000)),
        bool(original.sounds),
        _can_copy(original, frame, duration),
        kbit_s,
    )


def _starts_again(original: Original) -> bool:
    """Return whether the times go back, as in files that were joined byte by byte. Most of those would be
    lost."""
    times, size = [], original.container.size or 0
    for place in range(PLACES_COMPARED):
        original.container.seek(size * place // PLACES_COMPARED, unsupported_byte_offset=True)
        packet = next(
            (candidate for candidate in original.packets(original.video) if candidate.dts is not None), None
        )
        if packet is not None and packet.dts is not None:
            times.append(packet.dts * packet.time_base)
    return any(after < at - STILL_S for at, after in pairwise(times))


def is_repackaged(original: Original) -> bool:
    """Return whether the container has H.264 as MP4 files need it, with an index, and hides nothing of it."""
    codec = original.video.codec_context
    return (
        original.container.format.name.startswith(("mov", "matroska"))
        and codec.name == "h264"
        and (codec.extradata or b"").startswith(b"\x01")  # an `avcC` box
        and not any(original.crop)
    )


def _can_copy(original: Original, frame: VideoFrame, duration: Fraction) -> bool:
    """Return whether browsers can play and seek the pictures as they are. Some ignore the display matrix
    of streams, so turned pictures are encoded."""
    stream = original.video
    codec = stream.codec_context
    if (
        not is_repackaged(original)
        or turning(frame)
        or frame.format.name not in ("yuv420p", "yuvj420p")
        or int(frame.color_trc) in HDR
    ):
        return False
    if frame.interlaced_frame or codec.field_order not in PROGRESSIVE:
        return False
    if (stream.sample_aspect_ratio or 1) != 1 or not stream.time_base:
        return False
    if (stream.average_rate or 0) > COPIED_RATE_MAX:
        return False
    last = Fraction(0)
    keys = list[Fraction]()
    for entry in stream.index_entries:
        if entry.is_discard:  # cut by an editor: the copy would show more than the original
            return False
        if entry.is_keyframe:
            at = original.time(entry.timestamp, stream.time_base)
            if at - last > KEY_FRAMES_S_MAX:
                return False
            last = at
            keys.append(at)
    if not keys or duration - last > KEY_FRAMES_S_MAX:
        return False
    # In streams with open groups of pictures, browsers can only start at the beginning.
    if len(keys) > 1 and IDR not in _units(original, _key_frame(original, keys[1])):
        return False
    return not _changes_size(original, keys) and not _has_stills(original, duration)


def _key_frame(original: Original, at: Fraction) -> Packet[Any]:
    original.seek(at)
    return next(original.packets(original.video), Packet())


def _units(original: Original, packet: Packet[Any]) -> dict[int, bytes]:
    """Return the units of H.264 in a packet, by their type."""
    data, size = bytes(packet), ((original.video.codec_context.extradata or bytes(5))[4] & 3) + 1
    units, start = {}, 0
    while start + size < len(data):
        end = start + size + int.from_bytes(data[start : start + size], "big")
        units[data[start + size] & UNIT_TYPE] = data[start + size : end]
        start = end
    return units


def _changes_size(original: Original, keys: list[Fraction]) -> bool:
    """Return whether some key frames bring other parameters than the head of the file has."""
    head = original.video.codec_context.extradata or b""
    for at in keys[:: -(1 + len(keys) // KEY_FRAMES_COMPARED)]:
        packet = _key_frame(original, at)
        if packet.has_sidedata("new_extradata") or _units(original, packet).get(PARAMETERS, b"") not in head:
            return True
    return False


def _has_stills(original: Original, duration: Fraction) -> bool:
    """Return whether a picture is shown for longer than STILL_S. The index of Matroska has only key frames,
    so the end of such a file is read."""
    stream = original.video
    assert stream.time_base
    if original.container.format.name.startswith("mov"):
        stamps = [entry.timestamp for entry in stream.index_entries]
        late = (stream.start_time or 0) - stamps[0]  # frames are decoded earlier than they are shown
    else:
        original.seek(duration * max(Fraction(0), 1 - Fraction(TIMED_BYTES_MAX, original.container.size)))
        stamps, late = sorted(packet.pts for packet in original.packets(stream) if packet.pts is not None), 0
    stamps.append(int((duration + original.begin) / stream.time_base) - late)
    longest = int(STILL_S / stream.time_base)
    return any(after - at > longest for at, after in pairwise(stamps))


# --- the poster ----------------------------------------------------------------------------------------
def _poster(original: Original) -> VideoFrame:
    length = Fraction(original.container.duration or 0, MICROSECONDS)
    original.video.codec_context.skip_frame = "NONKEY"
    best = _most_contrast(original, min(length / 10, Fraction(POSTER_AFTER_S)))
    original.video.codec_context.skip_frame = "DEFAULT"
    best = best or _most_contrast(original, Fraction(0))  # without any key frame
    if best is None:
        raise ImageRefused(UNREADABLE + ".")
    return best


def _most_contrast(original: Original, start: Fraction) -> VideoFrame | None:
    best: tuple[float, VideoFrame] | None = None
    for number, frame in enumerate(frames(original, start)):
        small = frame.reformat(*CONTRAST_SIZE, format="gray").to_image()
        contrast = ImageStat.Stat(small).stddev[0]
        if best is None or contrast > best[0]:
            best = contrast, frame
        if number + 1 == POSTER_CANDIDATES:
            break
    return best[1] if best else None


def frames(original: Original, start: Fraction) -> Iterator[VideoFrame]:
    """Decode from the key frame at or before `start`. Damaged packets are passed over."""
    # AVI has no times of showing, and FFmpeg's guesses may be in the order of decoding, and a frame late. So
    # they are sorted.
    is_untimed = original.container.format.name == "avi"
    stamps: list[int] = []
    for packet in _from_key_frame(original, start):
        if is_untimed and packet.dts is not None:
            late = int(original.video.codec_context.has_b_frames)
            packet.pts = packet.dts if packet.pts is None else max(packet.pts - late, 0)
            heappush(stamps, packet.pts)
        try:
            decoded = packet.decode()
        except av.error.EOFError:
            return
        except (av.error.InvalidDataError, av.error.PermissionError):  # older decoders return -1
            continue
        for frame in decoded:
            while frame.key_frame and stamps and stamps[0] < (frame.pts or 0):  # of packets without a frame
                heappop(stamps)
            if stamps:
                frame.pts = heappop(stamps)
            yield frame


def _from_key_frame(original: Original, start: Fraction) -> Iterator[Packet[Any]]:
    """Return the packets from a key frame at or before `start`. A seek may end after it, so earlier ones
    follow."""
    earlier = 0
    while earlier < start:
        with suppress(av.error.FFmpegError):
            original.seek(start - earlier)
            packets = original.packets(original.video)
            for packet in packets:
                stamp = packet.dts if packet.pts is None else packet.pts
                if stamp is not None and original.time(stamp, packet.time_base) > start:
                    break
                if packet.is_keyframe:
                    return chain([packet], packets)
        earlier = 2 * earlier + 1
    try:
        original.seek(Fraction(0))
    except av.error.FFmpegError:
        return iter(())
    return original.packets(original.video)


def _variants(original: Original, poster: VideoFrame, facts: VideoFacts, into: Path) -> Processed:
    edge = SCALED[-1].edge / max(facts.width, facts.height)
    size = facts.width, facts.height
    if edge < 1:
        size = max(1, round(facts.width * edge)), max(1, round(facts.height * edge))
    picture = next(_pictures(original, [poster], size, into))
    path = into / "poster.png"
    try:
        picture.save(path, compress_level=1)
        processed = make_variants(path, into)
    finally:
        path.unlink(missing_ok=True)
    return processed


def _pictures(
    original: Original, shown: Iterable[VideoFrame], size: tuple[int, int], folder: Path
) -> Iterator[Image.Image]:
    pictures = Pictures(original, [size], "rgb24", folder, limits_rate=False)
    for frame in shown:
        for _, finished in pictures.push(frame):
            yield finished.to_image()
    for _, finished in pictures.finish():
        yield finished.to_image()


# --- forbidden pictures --------------------------------------------------------------------------------
def _bytes(file: PartsFile) -> Iterator[bytes]:
    """Yield the content of an original; nothing if it is too large."""
    if file.size > DIGEST_BYTES_MAX:
        return
    at = file.tell()
    file.seek(0)
    while chunk := file.read(READ_BYTES):
        yield chunk
    file.seek(at)  # where the decoder continues


def _checked_frames(original: Original, poster: VideoFrame, facts: VideoFacts) -> Iterator[Image.Image]:
    """Yield the poster, and key frames from the whole video."""
    yield poster.reformat(*CHECKED_SIZE, format="gray").to_image()
    original.video.codec_context.skip_frame = "NONKEY"
    for number in range(FRAMES_CHECKED):
        at = Fraction(facts.duration_ms * (2 * number + 1), 2000 * FRAMES_CHECKED)
        frame = next(frames(original, at), None)
        if frame is not None:
            yield frame.reformat(*CHECKED_SIZE, format="gray").to_image()
    original.video.codec_context.skip_frame = "DEFAULT"


# --- the preview ---------------------------------------------------------------------------------------
def _previewed(original: Original, duration_ms: int) -> Iterator[VideoFrame]:
    """Yield the frames of the preview, which begins after a third of the video."""
    chosen = 0
    first: Fraction | None = None
    for frame in frames(original, Fraction(duration_ms, 3000)):
        if frame.pts is None or not frame.time_base:
            continue
        at = original.time(frame.pts, frame.time_base)
        first = at if first is None else first
        if at >= first + PREVIEW_S:
            return
        if at >= first + Fraction(chosen, PREVIEW_RATE):
            chosen += 1
            yield frame


def _preview(original: Original, upright: tuple[int, int], duration_ms: int, path: Path) -> OutputFile:
    """Write an animated AVIF of a video with this size."""
    width, height = upright
    factor = min(1.0, PREVIEW_EDGE / min(upright))
    size = max(2, round(width * factor)), max(2, round(height * factor))
    pictures = list(_pictures(original, _previewed(original, duration_ms), size, path.parent))
    if not pictures:
        raise ImageRefused(UNREADABLE + ".")
    pictures[0].save(
        path,
        "AVIF",
        save_all=True,
        append_images=pictures[1:],
        duration=1000 // PREVIEW_RATE,
        quality=PREVIEW_QUALITY,
        speed=PREVIEW_SPEED,
    )
    data = path.read_bytes()
    return OutputFile(path, len(data), blake3(data).digest())
