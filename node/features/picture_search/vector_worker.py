"""Makes vectors. Runs in worker processes, with the extra `picture-search`."""

import errno
from functools import lru_cache
from pathlib import Path

from PIL import Image

from node.features.picture_search.jobs import Encoded, EncodePicture
from node.features.picture_search.model.encoders import PictureEncoder
from node.features.picture_search.model.files import VISION_FILES, has_files, installed_model, model_folder
from node.features.picture_search.model.vectors import quantise


def encode_picture(job: EncodePicture) -> Encoded:
    """Raises OSError if the model is missing or damaged, which is no fault of the picture."""
    manifest = installed_model(job.data)
    if manifest is None:
        raise OSError(errno.ENOENT, "the model was removed")
    encoder = _verified_encoder(
        job.data, tuple((name, manifest.digests.get(name, "")) for name in VISION_FILES)
    )
    with Image.open(job.source, formats=["JPEG"]) as picture:
        vector = encoder.encode(picture)
    return Encoded(manifest.revision, quantise(vector[None]).tobytes())


@lru_cache(1)
def _verified_encoder(data: Path, digests: tuple[tuple[str, str], ...]) -> PictureEncoder:
    """Damaged weights would give wrong vectors without any error, and these would be stored forever."""
    if not has_files(data, digests):
        raise OSError(errno.EIO, "the model is damaged; run `heliograph picture-search install` again")
    return PictureEncoder(model_folder(data))
