"""The jobs of worker processes for checks, and their results (see `node/images/jobs.py`)."""

from collections.abc import Sequence
from pathlib import Path

import msgspec

from node.features.checks.hash_files import LineProblem
from node.images.hash_index import KINDS
from node.images.jobs import WorkerJob


class CheckFile(msgspec.Struct, frozen=True):
    """A written file: `size` in bytes, BLAKE3 `digest` (32 bytes)."""

    path: Path
    size: int
    digest: bytes


class HashesRead(msgspec.Struct, frozen=True, tag="hashes", tag_field="of"):
    digests: tuple[CheckFile, ...]  # of each kind, sorted and joined
    problems: tuple[LineProblem, ...]
    wrong: int  # lines with a problem, also those that are not described
    withdrawn: int

    def files(self) -> Sequence[CheckFile]:
        return self.digests


class ReadHashes(WorkerJob[HashesRead], frozen=True, tag="read hashes"):
    """Reads a list as an organisation hands it out. `kind`: of hashes whose kind the list does not name."""

    RESULT = HashesRead

    kind: str = ""

    def paths(self) -> tuple[Path, ...]:
        return tuple(self.into / kind for kind in KINDS)


class HashesIndexed(msgspec.Struct, frozen=True, tag="index", tag_field="of"):
    index: CheckFile

    def files(self) -> Sequence[CheckFile]:
        return (self.index,)


class IndexHashes(WorkerJob[HashesIndexed], frozen=True, tag="index hashes"):
    """Makes the index of a list. `source` is a folder with the digests of each kind."""

    RESULT = HashesIndexed

    def paths(self) -> tuple[Path, ...]:
        return (self.into / "index",)


class Scores(msgspec.Struct, frozen=True, tag="scores", tag_field="of"):
    scores: tuple[float, ...]  # from 0 to 1, in the order of the model's labels

    def files(self) -> Sequence[CheckFile]:
        return ()


class Classify(WorkerJob[Scores], frozen=True, tag="classify"):
    """Has a model (ONNX) classify the picture `source`, scaled to a square."""

    RESULT = Scores

    model: Path
    edge: int  # pixels
    lowest: float  # the values that black and white have for the model
    highest: float

    def paths(self) -> tuple[Path, ...]:
        return ()


CheckJob = ReadHashes | IndexHashes | Classify
CheckResult = HashesRead | HashesIndexed | Scores
