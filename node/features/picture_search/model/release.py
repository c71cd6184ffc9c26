"""Pins the model: its files, and the vectors that it must give."""

from pathlib import Path
from typing import Final

import msgspec

WEIGHTS: Final = "model.safetensors"
TOKENIZER: Final = "tokenizer.model"


class SourceFile(msgspec.Struct, frozen=True):
    name: str
    size: int
    sha256: str


class Release(msgspec.Struct, frozen=True):
    """One revision of a model, as its makers published it."""

    repository: str
    revision: str
    files: tuple[SourceFile, ...]
    converted_bytes: int  # rounded up
    reference: Path  # a `reference.Reference` as JSON

    @property
    def source_bytes(self) -> int:
        return sum(file.size for file in self.files)


SIGLIP: Final = Release(
    repository="google/siglip2-base-patch16-224",
    revision="75de2d55ec2d0b4efc50b3e9ad70dba96a7b2fa2",
    files=(
        SourceFile(TOKENIZER, 4_241_003, "61a7b147390c64585d6c3543dd6fc636906c9af3865a5548f27f31aee1d4c8e2"),
        SourceFile(
            WEIGHTS, 1_500_800_904, "612923381c76ec5a9bed335d1c48827e3f2e506ac31b044b63b2031fadee6a0b"
        ),
    ),
    converted_bytes=410_000_000,
    reference=Path(__file__).with_name("reference.json"),
)
