"""Converts the published weights of SigLIP 2 into the files that `encoders.py` runs.

The model has two transformers, called towers: one for texts, and one for pictures. Their sizes follow from
the shapes of the weights.
"""

import shutil
from collections.abc import Callable, Iterator
from itertools import count, takewhile
from pathlib import Path
from typing import Final

import numpy
from safetensors import safe_open

from node.features.picture_search.model.files import TEXT_GRAPH, TOKEN_VECTORS, VISION_GRAPH
from node.features.picture_search.model.graph import INPUT, RUNTIME_DOMAIN, Graph
from node.features.picture_search.model.release import TOKENIZER, WEIGHTS
from node.features.picture_search.model.vectors import Floats, quantise

HEAD_WIDTH: Final = 64  # channels of one attention head
NORM_EPSILON: Final = 1e-6
SLICE_ROWS: Final = 4096  # of the tokens' vectors, which are half of the model: 12 MiB
POSITIONS: Final = "embeddings.position_embedding.weight"


class Weights:
    """The weights of one tower. Each read opens the file again, so that its pages do not stay mapped."""

    def __init__(self, path: Path, tower: str, advance: Callable[[int], None]) -> None:
        self._path = path
        self._prefix = f"{tower}_model."
        self._advance = advance
        with safe_open(path, "numpy") as file:
            names = file.keys()
            self.shapes: dict[str, tuple[int, ...]] = {
                name.removeprefix(self._prefix): tuple(file.get_slice(name).get_shape())
                for name in names
                if name.startswith(self._prefix)
            }

    def read(self, name: str, rows: slice = slice(None)) -> Floats:
        with safe_open(self._path, "numpy") as file:
            tensor: Floats = file.get_slice(self._prefix + name)[rows]
        self._advance(tensor.nbytes)
        return tensor

    def slices(self, name: str) -> Iterator[Floats]:
        length = self.shapes[name][0]
        for start in range(0, length, SLICE_ROWS):
            yield self.read(name, slice(start, min(length, start + SLICE_ROWS)))

    def with_bias(self, *names: str) -> tuple[Floats, Floats]:
        """Return the weight and the bias of a layer, or of several as one."""
        weight = numpy.concatenate([self.read(f"{name}.weight") for name in names])
        return weight, numpy.concatenate([self.read(f"{name}.bias") for name in names])


class Tower:
    """Adds the layers of a tower to a graph. `text` and `vision` return the content of the graph's file."""

    def __init__(self, graph: Graph, weights: Weights) -> None:
        self._graph = graph
        self._weights = weights
        self._length, self._width = weights.shapes[POSITIONS]

    def text(self) -> bytes:
        """The model reads its result from the last position, even if that is padding."""
        graph = self._graph
        last = self._norm(graph.add("Gather", self._encoder(INPUT), [self._length - 1]), "final_layer_norm")
        output = graph.exact_linear(last, *self._weights.with_bias("head"))
        return graph.encode((self._length, self._width), output)

    def vision(self) -> bytes:
        """The input has the axes patch, colour, row and column. A learned query collects the result."""
        graph, weights = self._graph, self._weights
        kernel, bias = weights.with_bias("embeddings.patch_embedding")
        patches = graph.exact_linear(graph.add("Flatten", INPUT), kernel.reshape(self._width, -1), bias)
        tokens = self._norm(self._encoder(patches), "post_layernorm")
        projections = map(
            graph.exact_linear,
            (weights.read("head.probe")[0], tokens, tokens),
            numpy.split(weights.read("head.attention.in_proj_weight"), 3),
            numpy.split(weights.read("head.attention.in_proj_bias"), 3),
        )
        pooled = graph.exact_linear(
            self._attention(*projections), *weights.with_bias("head.attention.out_proj")
        )
        change = self._perceptron(self._norm(pooled, "head.layernorm"), "head.mlp", graph.exact_linear)
        return graph.encode((self._length, *kernel.shape[1:]), graph.add("Add", pooled, change))

    def _encoder(self, tokens: str) -> str:
        graph = self._graph
        tokens = graph.add("Add", tokens, self._weights.read(POSITIONS))
        names = (f"encoder.layers.{number}" for number in count())
        for layer in takewhile(lambda name: f"{name}.layer_norm1.bias" in self._weights.shapes, names):
            normed = self._norm(tokens, f"{layer}.layer_norm1")
            tokens = graph.add("Add", tokens, self._self_attention(normed, f"{layer}.self_attn"))
            normed = self._norm(tokens, f"{layer}.layer_norm2")
            tokens = graph.add("Add", tokens, self._perceptron(normed, f"{layer}.mlp", graph.fast_linear))
        return tokens

    def _self_attention(self, tokens: str, name: str) -> str:
        """One product gives queries, keys and values, so that the tokens are rounded only once."""
        graph, weights, width = self._graph, self._weights, self._width
        joined = graph.fast_linear(tokens, *weights.with_bias(*(f"{name}.{part}_proj" for part in "qkv")))
        parts = [graph.add("Slice", joined, [start], [start + width], [1]) for start in (0, width, 2 * width)]
        return graph.fast_linear(self._attention(*parts), *weights.with_bias(f"{name}.out_proj"))

    def _attention(self, queries: str, keys: str, values: str) -> str:
        graph, heads = self._graph, self._width // HEAD_WIDTH
        batches = [graph.add("Unsqueeze", part, [0]) for part in (queries, keys, values)]
        attended = graph.add("MultiHeadAttention", *batches, num_heads=heads, domain=RUNTIME_DOMAIN)
        return graph.add("Squeeze", attended, [0])

    def _perceptron(self, tokens: str, name: str, linear: Callable[[str, Floats, Floats], str]) -> str:
        hidden = linear(tokens, *self._weights.with_bias(f"{name}.fc1"))
        activated = self._graph.add("Gelu", hidden, approximate="tanh")
        return linear(activated, *self._weights.with_bias(f"{name}.fc2"))

    def _norm(self, tokens: str, name: str) -> str:
        return self._graph.add(
            "LayerNormalization", tokens, *self._weights.with_bias(name), epsilon=NORM_EPSILON
        )


def convert(
    source: Path, into: Path, advance: Callable[[int], None], graph_type: type[Graph] = Graph
) -> None:
    """Convert the verified files in `source`. `advance` gets the bytes of each read. Raises OSError."""
    into.mkdir()
    shutil.copyfile(source / TOKENIZER, into / TOKENIZER)
    text, vision = (Weights(source / WEIGHTS, tower, advance) for tower in ("text", "vision"))
    for name, weights, build in ((TEXT_GRAPH, text, Tower.text), (VISION_GRAPH, vision, Tower.vision)):
        with (into / name).with_suffix(".bin").open("wb") as file:
            (into / name).write_bytes(build(Tower(graph_type(file), weights)))
    with (into / TOKEN_VECTORS).open("wb") as file:
        for vectors in text.slices("embeddings.token_embedding.weight"):
            file.write(quantise(vectors).tobytes())
