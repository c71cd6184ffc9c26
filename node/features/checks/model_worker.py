"""Has a local model classify a picture. Runs in worker processes, with the extra `classifier`."""

import math
from functools import lru_cache

import numpy
from PIL import Image

from node.features.checks.jobs import Classify, Scores
from node.images.onnx_sessions import open_session

_session = lru_cache(1)(open_session)


def classify(job: Classify) -> Scores:
    """Raises the errors of onnxruntime for a file that is no usable model."""
    session = _session(job.model)
    model_input = session.get_inputs()[0]
    with Image.open(job.source) as picture:
        small = picture.convert("RGB").resize((job.edge, job.edge), Image.Resampling.BICUBIC)
    pixels = numpy.asarray(small, numpy.float32) * ((job.highest - job.lowest) / 255) + job.lowest
    if len(model_input.shape) == 4 and model_input.shape[-1] != 3:  # colours come before rows and columns
        pixels = pixels.transpose(2, 0, 1)
    scores = session.run(None, {model_input.name: pixels[None]})[0]
    return Scores(_as_shares([float(value) for value in numpy.ravel(scores)]))


def _as_shares(values: list[float]) -> tuple[float, ...]:
    """Many models end before the function that makes shares of their results."""
    if all(0 <= value <= 1 for value in values):
        return tuple(values)
    top = max(values)
    powers = [math.exp(value - top) for value in values]
    return tuple(power / sum(powers) for power in powers)
