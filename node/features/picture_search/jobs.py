"""The jobs of worker processes for the picture search, and their results (see `node/images/jobs.py`)."""

from pathlib import Path
from typing import NamedTuple

import msgspec

from node.images.jobs import R, WorkerJob


class Hit(NamedTuple):
    """A photo whose vector is close to a query's. Better ones compare as greater, and then newer ones."""

    score: float
    media: int
    owner: int


class _Result(msgspec.Struct, frozen=True, tag_field="of"):
    def files(self) -> tuple[()]:
        return ()


class Encoded(_Result, frozen=True, tag="vector"):
    model: str  # the revision that the worker has loaded
    values: bytes  # one row of `model.vectors.row_type`


class Scanned(_Result, frozen=True, tag="hits"):
    hits: list[Hit]  # the best first


class _Job(WorkerJob[R], frozen=True):
    def paths(self) -> tuple[Path, ...]:
        return ()


class EncodePicture(_Job[Encoded], frozen=True, tag="encode picture"):
    """Makes the vector of the JPEG file `source`, with the model of a data directory."""

    RESULT = Encoded

    data: Path


class EncodeText(_Job[Encoded], frozen=True, tag="encode text"):
    """Makes the vector of a query, with the model of the data directory `source`."""

    RESULT = Encoded

    text: str


class Scan(NamedTuple):
    """Selects the vectors that are close to `values`."""

    values: bytes
    score_min: float
    after: Hit | None = None


class ScanVectors(_Job[Scanned], frozen=True, tag="scan vectors"):
    """Finds the best hits in the files of `vector_files.py`, whose folder is `source`."""

    RESULT = Scanned

    file_numbers: list[int]
    mask_number: int  # of a file with the ids of those media that may be hits; it is not empty
    scan: Scan
    limit: int


PictureJob = EncodePicture | EncodeText | ScanVectors
