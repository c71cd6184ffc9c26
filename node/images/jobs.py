"""The jobs of worker processes and their results: two closed unions.

`worker.py` executes the jobs, and `worker_pool.py` runs any of them and checks the results. A job reads one
original and writes files whose paths it determines, so that a worker taken over by an original cannot name
others.

To add a job, declare it and its result here, add both to the unions, and name its function in
`worker.function_of`.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any, ClassVar, Final, Protocol, TypeVar

import msgspec

from node.images.matches import ListResult
from node.images.variant_specs import CENTRE, Point, Processed, variant_paths
from node.social.photo_sizes import LOGO_NAMES
from node.social.records import PhotoEdit


class WrittenFile(Protocol):
    """A file that a worker wrote: `size` in bytes, BLAKE3 `digest` (32 bytes)."""

    @property
    def path(self) -> Path: ...
    @property
    def size(self) -> int: ...
    @property
    def digest(self) -> bytes: ...


class WorkerResult(Protocol):
    def files(self) -> Sequence[WrittenFile]:
        """Return the written files, in the order of the job's paths."""
        ...


R = TypeVar("R", bound=WorkerResult)


class WorkerJob[R: WorkerResult](msgspec.Struct, frozen=True):
    """A job for the original at `source`. Its files are written into the directory `into`."""

    RESULT: ClassVar[type[Any]]  # R

    source: Path
    into: Path

    def paths(self) -> tuple[Path, ...]:
        """Return all files that the job writes. After a failure, none of them is left."""
        raise NotImplementedError


class MakeVariants(WorkerJob[Processed], frozen=True, tag="variants"):
    """Makes the four sizes that every photo has, as soon as it is uploaded."""

    RESULT = Processed

    focus: Point = CENTRE  # what the thumbnail shows
    lists: tuple[Path, ...] = ()  # of forbidden pictures, with which the photo is compared
    edit: PhotoEdit | None = None

    def paths(self) -> tuple[Path, ...]:
        return variant_paths(self.into)


class DerivedFile(msgspec.Struct, frozen=True):
    name: str  # one of `variant_specs.DERIVED`
    type: str  # MIME type
    path: Path
    size: int
    digest: bytes


class Derived(msgspec.Struct, frozen=True, tag_field="of", tag="derived"):
    made: tuple[DerivedFile, ...]

    def files(self) -> Sequence[WrittenFile]:
        return self.made


class MakeDerived(WorkerJob[Derived], frozen=True, tag="derived"):
    """Makes files that a photo gets later, such as its larger sizes. All are made from one decoding."""

    RESULT = Derived

    names: tuple[str, ...]  # of `variant_specs.DERIVED`
    focus: Point = CENTRE
    edit: PhotoEdit | None = None

    def paths(self) -> tuple[Path, ...]:
        return tuple(self.into / name for name in self.names)


class MakeLogo(WorkerJob[Derived], frozen=True, tag="logo"):
    """Makes the files of a site's logo."""

    RESULT = Derived

    def paths(self) -> tuple[Path, ...]:
        return tuple(self.into / name for name in LOGO_NAMES)


class Loop(msgspec.Struct, frozen=True, tag_field="of", tag="loop"):
    """An MP4 file without sound."""

    path: Path
    size: int
    digest: bytes
    duration_ms: int
    listed: ListResult

    def files(self) -> Sequence[WrittenFile]:
        return (self,)


class MakeLoop(WorkerJob[Loop], frozen=True, tag="loop"):
    """Makes a video of an animation."""

    RESULT = Loop

    lists: tuple[Path, ...] = ()  # of forbidden pictures

    def paths(self) -> tuple[Path, ...]:
        return (self.into / "loop.mp4",)


OUTLINE_EDGE: Final = 64  # pixels


class Outline(msgspec.Struct, frozen=True, tag_field="of", tag="outline"):
    ratio: float  # of the upright width to the height
    # The luminances of a square copy, row by row.
    pixels: Annotated[bytes, msgspec.Meta(min_length=OUTLINE_EDGE**2, max_length=OUTLINE_EDGE**2)]

    def files(self) -> Sequence[WrittenFile]:
        return ()


class MakeOutline(WorkerJob[Outline], frozen=True, tag="outline"):
    """Makes a small grey copy of the whole photo."""

    RESULT = Outline

    def paths(self) -> tuple[Path, ...]:
        return ()


Job = MakeVariants | MakeDerived | MakeLogo | MakeLoop | MakeOutline
Result = Processed | Derived | Loop | Outline
