"""Turns queries and pictures into vectors of length 1, whose product tells how well they match.

Each encoder loads only its own tower of the converted model. Inputs must be prepared exactly as in the
model's training; otherwise it gives poor results without any error.
"""

import math
import unicodedata
from pathlib import Path
from typing import Final

import numpy
from PIL import Image
from sentencepiece import SentencePieceProcessor

from node.features.picture_search.model.files import TEXT_GRAPH, TOKEN_VECTORS, VISION_GRAPH
from node.features.picture_search.model.release import TOKENIZER
from node.features.picture_search.model.vectors import Floats, as_floats, row_type
from node.images.onnx_sessions import open_session

PADDING_TOKEN: Final = 0
END_TOKEN: Final = 1


class _LoadedTower:
    def __init__(self, graph: Path) -> None:
        self._session = open_session(graph)
        (self.input,) = self._session.get_inputs()

    def run(self, values: Floats) -> Floats:
        ((vector,),) = self._session.run(None, {self.input.name: values})
        return numpy.asarray(vector / numpy.linalg.norm(vector))


class TextEncoder:
    def __init__(self, folder: Path) -> None:
        self._tower = _LoadedTower(folder / TEXT_GRAPH)
        self._length, width = self._tower.input.shape
        self._tokenizer = SentencePieceProcessor(model_file=str(folder / TOKENIZER))
        self._token_vectors = numpy.memmap(folder / TOKEN_VECTORS, row_type(width), mode="r")

    def encode(self, text: str) -> Floats:
        """Return the vector of a text's beginning. The model knows only lower case, and needs the padding."""
        words = unicodedata.normalize("NFC", text).lower().split()
        tokens = [*self._tokenizer.encode(" ".join(words))[: self._length - 1], END_TOKEN]
        tokens += [PADDING_TOKEN] * (self._length - len(tokens))
        return self._tower.run(as_floats(self._token_vectors[tokens]))


class PictureEncoder:
    def __init__(self, folder: Path) -> None:
        self._tower = _LoadedTower(folder / VISION_GRAPH)

    def encode(self, picture: Image.Image) -> Floats:
        """Return the vector of an upright picture. It is squashed to a square, and not cropped."""
        patch_count, colours, edge, _ = shape = self._tower.input.shape
        across = math.isqrt(patch_count)
        square = picture.convert("RGB").resize((across * edge, across * edge), Image.Resampling.BILINEAR)
        pixels = numpy.asarray(square, numpy.float32) / 127.5 - 1
        grid = pixels.reshape(across, edge, across, edge, colours)
        return self._tower.run(grid.transpose(0, 2, 4, 1, 3).reshape(shape))
