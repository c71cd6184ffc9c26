"""The jobs of worker processes for videos, and their results (see `node/images/jobs.py`).

`source` is a folder to which the node brings the parts of an original when they are needed
(`parts_file.py`)."""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from node.features.video.recipes import SIZES, VideoFacts
from node.images.jobs import R, WorkerJob, WrittenFile
from node.images.matches import NOT_CHECKED, ListResult
from node.images.variant_specs import Processed, variant_paths


class OutputFile(msgspec.Struct, frozen=True):
    """A written file: `size` in bytes, BLAKE3 `digest` (32 bytes)."""

    path: Path
    size: int
    digest: bytes


class OriginalJob(WorkerJob[R], frozen=True):
    """A job that reads an original: `parts` has their sizes in bytes, `mime` is its type."""

    parts: tuple[int, ...]
    mime: str


PREVIEW_NAME: Final = "preview.avif"


class Inspected(msgspec.Struct, frozen=True, tag="inspected", tag_field="of"):
    facts: VideoFacts
    poster: Processed
    listed: ListResult = NOT_CHECKED  # on the lists of forbidden pictures
    loses_sound: bool = False  # it has sound, but hardly any that can be decoded
    taken: str = ""  # as in `Video`

    def files(self) -> Sequence[WrittenFile]:
        return self.poster.variants


class InspectVideo(OriginalJob[Inspected], frozen=True, tag="inspect video"):
    """Finds out what a video is, and makes its poster."""

    RESULT = Inspected

    lists: tuple[Path, ...] = ()  # of forbidden pictures, with which frames are compared

    def paths(self) -> tuple[Path, ...]:
        return tuple(variant_paths(self.into))


class MadePreview(msgspec.Struct, frozen=True, tag="preview", tag_field="of"):
    file: OutputFile

    def files(self) -> Sequence[WrittenFile]:
        return (self.file,)


class MakePreview(OriginalJob[MadePreview], frozen=True, tag="make preview"):
    """Makes the preview of a video, in pixels and milliseconds, from its original or from a finished size."""

    RESULT = MadePreview

    width: int
    height: int
    duration_ms: int

    def paths(self) -> tuple[Path, ...]:
        return (self.into / PREVIEW_NAME,)


class StreamFiles(msgspec.Struct, frozen=True, tag="streams", tag_field="of"):
    video: OutputFile  # empty if the pictures are not copied
    sound: OutputFile  # empty if there is none

    def files(self) -> Sequence[WrittenFile]:
        return self.video, self.sound


class CopyStreams(OriginalJob[StreamFiles], frozen=True, tag="copy streams"):
    """Makes the sound playable, and copies the pictures if `copies_video`."""

    RESULT = StreamFiles

    copies_video: bool

    def paths(self) -> tuple[Path, ...]:
        return self.into / "video.mp4", self.into / "sound.mp4"


class PlanSegments(OriginalJob[StreamFiles], frozen=True, tag="plan segments"):
    """Finds the segments of a video that is copied. The files have no samples, only what precedes them in
    finished files."""

    RESULT = StreamFiles

    duration_ms: int

    def paths(self) -> tuple[Path, ...]:
        return self.into / "video.mp4", self.into / "sound.mp4"


class CopySegment(OriginalJob[StreamFiles], frozen=True, tag="copy segment"):
    """Copies one of these segments, from a time until before another, in microseconds."""

    RESULT = StreamFiles

    start_us: int
    end_us: int | None  # None: the last one

    def paths(self) -> tuple[Path, ...]:
        return self.into / "video.mp4", self.into / "sound.mp4"


class EncodedPiece(msgspec.Struct, frozen=True, tag="piece", tag_field="of"):
    sizes: tuple[OutputFile, ...]  # empty files if the video ends before the piece

    def files(self) -> Sequence[WrittenFile]:
        return self.sizes


class EncodePiece(OriginalJob[EncodedPiece], frozen=True, tag="encode piece"):
    """Encodes the pictures from `start_ms` until before `end_ms` in these sizes (width, height)."""

    RESULT = EncodedPiece

    start_ms: int
    end_ms: int
    sizes: tuple[tuple[int, int], ...]
    kbit_s_max: int = SIZES[max(SIZES)].kbit_s_max  # of each size; long videos get less

    def paths(self) -> tuple[Path, ...]:
        return tuple(self.into / f"{width}x{height}.mp4" for width, height in self.sizes)


class MadePlain(msgspec.Struct, frozen=True, tag="plain", tag_field="of"):
    file: OutputFile

    def files(self) -> Sequence[WrittenFile]:
        return (self.file,)


class MakePlain(WorkerJob[MadePlain], frozen=True, tag="make plain"):
    """Makes an ordinary MP4 file from the files of a size and its sound. `files`: the name of the folder in
    `source` with the parts of each, and their sizes."""

    RESULT = MadePlain

    files: tuple[tuple[str, tuple[int, ...]], ...]

    def paths(self) -> tuple[Path, ...]:
        return (self.into / "plain.mp4",)


VideoJob = InspectVideo | CopyStreams | PlanSegments | CopySegment | EncodePiece | MakePreview | MakePlain
VideoResult = Inspected | StreamFiles | EncodedPiece | MadePreview | MadePlain
