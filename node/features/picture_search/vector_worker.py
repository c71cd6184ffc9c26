"""Makes vectors. Runs in worker processes, with the extra `picture-search`."""

import errno
from functools import lru_cache
from pathlib import Path

from PIL import Image

from node.features.picture_search.jobs import Encoded, EncodePicture, EncodeText
from node.features.picture_search.model.encoders import PictureEncoder, TextEncoder
from node.features.picture_search.model.files import (
    VISION_FILES,
    Manifest,
    has_files,
    installed_model,
    model_folder,
)
from node.features.picture_search.model.vectors import quantise


def encode_picture(job: EncodePicture) -> Encoded:
    """Raises OSError if the model is missing or damaged, which is no fault of the picture."""
    manifest = _require_model(job.data)
    encoder = _verified_encoder(
        job.data, tuple((name, manifest.digests.get(name, "")) for name in VISION_FILES)
    )
    with Image.open(job.source, formats=["JPEG"]) as picture:
        vector = encoder.encode(picture)
    return Encoded(manifest.revision, quantise(vector[None]).tobytes())


def encode_text(job: EncodeText) -> Encoded:
    revision = _require_model(job.source).revision
    vector = _text_encoder(job.source, revision).encode(job.text)
    return Encoded(revision, quantise(vector[None]).tobytes())


def _require_model(data: Path) -> Manifest:
    if (manifest := installed_model(data)) is None:
        raise OSError(errno.ENOENT, "the model was removed")
    return manifest


@lru_cache(1)
def _text_encoder(data: Path, _revision: str) -> TextEncoder:
    """The checksums are not verified, because somebody waits, and the vector of a query is not stored."""
    return TextEncoder(model_folder(data))


@lru_cache(1)
def _verified_encoder(data: Path, digests: tuple[tuple[str, str], ...]) -> PictureEncoder:
    """Damaged weights would give wrong vectors without any error, and these would be stored forever."""
    if not has_files(data, digests):
        raise OSError(errno.EIO, "the model is damaged; run `heliograph picture-search install` again")
    return PictureEncoder(model_folder(data))
