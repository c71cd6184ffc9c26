"""The jobs of worker processes for the picture search, and their results (see `node/images/jobs.py`)."""

from pathlib import Path

import msgspec

from node.images.jobs import WorkerJob


class Encoded(msgspec.Struct, frozen=True, tag="vector", tag_field="of"):
    model: str  # the revision that the worker has loaded
    values: bytes  # one row of `model.vectors.row_type`

    def files(self) -> tuple[()]:
        return ()


class EncodePicture(WorkerJob[Encoded], frozen=True, tag="encode picture"):
    """Makes the vector of the JPEG file `source`, with the model of a data directory."""

    RESULT = Encoded

    data: Path

    def paths(self) -> tuple[Path, ...]:
        return ()
