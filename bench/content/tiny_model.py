"""Makes a model in the form of SigLIP 2, with few and random weights, so that tests need no download.

Its reference vectors are computed with NumPy alone, by code that shares nothing with the conversion.
"""

import hashlib
import io
from pathlib import Path
from typing import Final

import msgspec
import numpy
from PIL import Image
from safetensors.numpy import save_file
from sentencepiece import SentencePieceProcessor, SentencePieceTrainer

from node.features.picture_search.model.reference import Reference, drawings
from node.features.picture_search.model.release import TOKENIZER, WEIGHTS, Release, SourceFile

WIDTH: Final = 128
HEADS: Final = 2
LAYERS: Final = 2
TEXT_TOKENS: Final = 8
PATCH_EDGE: Final = 4
PATCHES_ACROSS: Final = 3
VOCABULARY: Final = 300
TEXTS: Final = ("a red circle", "vögel", "heron")

Tensors = dict[str, numpy.ndarray]


def write_tiny_model(folder: Path, *, seed: int = 0) -> Release:
    """Write the files as the hub has them, and return their release."""
    folder.mkdir(parents=True, exist_ok=True)
    tensors, trained = _random_tensors(seed), io.BytesIO()
    save_file(tensors, folder / WEIGHTS)
    SentencePieceTrainer.train(
        sentence_iterator=iter(TEXTS), model_writer=trained, model_type="bpe", vocab_size=VOCABULARY,
        byte_fallback=True, normalization_rule_name="identity", remove_extra_whitespaces=False,
        pad_id=0, eos_id=1, bos_id=2, unk_id=3, num_threads=1, minloglevel=2,
    )  # fmt: skip
    (folder / TOKENIZER).write_bytes(trained.getvalue())
    tokenizer = SentencePieceProcessor(model_proto=trained.getvalue())
    text_tower, vision_tower = _within(tensors, "text_model"), _within(tensors, "vision_model")
    reference = Reference(
        texts={text: _text_vector(text_tower, tokenizer.encode(text, add_eos=True)) for text in TEXTS},
        pictures={name: _picture_vector(vision_tower, picture) for name, picture in drawings().items()},
    )
    (folder / "reference.json").write_bytes(msgspec.json.encode(reference))
    contents = {name: (folder / name).read_bytes() for name in (TOKENIZER, WEIGHTS)}
    return Release(
        repository="example/tiny",
        revision=f"{seed:040x}",
        files=tuple(
            SourceFile(name, len(raw), hashlib.sha256(raw).hexdigest()) for name, raw in contents.items()
        ),
        converted_bytes=2_000_000,
        reference=folder / "reference.json",
    )


def _random_tensors(seed: int) -> Tensors:
    norm, square = (WIDTH,), (WIDTH, WIDTH)
    perceptron = {"mlp.fc1.": (2 * WIDTH, WIDTH), "mlp.fc2.": (WIDTH, 2 * WIDTH)}
    attention = {f"self_attn.{part}_proj.": square for part in ("q", "k", "v", "out")}
    layer = {"layer_norm1.": norm, "layer_norm2.": norm, **attention, **perceptron}
    groups = {
        **{
            f"{tower}_model.encoder.layers.{number}.": layer
            for tower in ("text", "vision")
            for number in range(LAYERS)
        },
        "text_model.": {"final_layer_norm.": norm, "head.": square},
        "vision_model.": {"post_layernorm.": norm},
        "vision_model.embeddings.": {"patch_embedding.": (WIDTH, 3, PATCH_EDGE, PATCH_EDGE)},
        "vision_model.head.": {"layernorm.": norm, **perceptron},
        "vision_model.head.attention.": {"in_proj_": (3 * WIDTH, WIDTH), "out_proj.": square},
    }
    normal = numpy.random.RandomState(seed).normal
    tensors = {
        "text_model.embeddings.token_embedding.weight": normal(0, 1, (VOCABULARY, WIDTH)),
        "text_model.embeddings.position_embedding.weight": normal(0, 0.5, (TEXT_TOKENS, WIDTH)),
        "vision_model.embeddings.position_embedding.weight": normal(0, 0.5, (PATCHES_ACROSS**2, WIDTH)),
        "vision_model.head.probe": normal(0, 1, (1, 1, WIDTH)),
    }
    for group, shapes in groups.items():
        for name, shape in shapes.items():
            mean, spread = (1, 0.2) if shape == norm else (0, numpy.prod(shape[1:]) ** -0.5)
            tensors[f"{group}{name}weight"] = normal(mean, spread, shape)
            tensors[f"{group}{name}bias"] = normal(0, 0.1, shape[0])
    return {name: tensor.astype(numpy.float32) for name, tensor in tensors.items()}


def _within(tensors: Tensors, group: str) -> Tensors:
    prefix = f"{group}."
    return {name.removeprefix(prefix): value for name, value in tensors.items() if name.startswith(prefix)}


def _text_vector(tower: Tensors, token_ids: list[int]) -> list[float]:
    padded = numpy.pad(token_ids, (0, TEXT_TOKENS - len(token_ids)))
    tokens = _encoder(tower, tower["embeddings.token_embedding.weight"][padded])
    return _unit(_linear(tower, "head", _norm(tower, "final_layer_norm", tokens)[-1]))


def _picture_vector(tower: Tensors, picture: Image.Image) -> list[float]:
    edge, head = PATCHES_ACROSS * PATCH_EDGE, _within(tower, "head")
    pixels = numpy.asarray(picture.resize((edge, edge), Image.Resampling.BILINEAR)) / 255 * 2 - 1
    patches = [
        patch for row in numpy.vsplit(pixels, PATCHES_ACROSS) for patch in numpy.hsplit(row, PATCHES_ACROSS)
    ]
    tokens = numpy.einsum("pyxc,wcyx->pw", patches, tower["embeddings.patch_embedding.weight"])
    tokens = _norm(
        tower, "post_layernorm", _encoder(tower, tokens + tower["embeddings.patch_embedding.bias"])
    )
    projected = numpy.vstack([head["probe"][0], tokens]) @ head["attention.in_proj_weight"].T
    queries, keys, values = numpy.hsplit(projected + head["attention.in_proj_bias"], 3)
    pooled = _linear(head, "attention.out_proj", _attention(queries[:1], keys[1:], values[1:]))[0]
    return _unit(pooled + _perceptron(head, _norm(head, "layernorm", pooled)))


def _encoder(tower: Tensors, tokens: numpy.ndarray) -> numpy.ndarray:
    tokens = tokens + tower["embeddings.position_embedding.weight"]
    for number in range(LAYERS):
        layer = _within(tower, f"encoder.layers.{number}")
        normed = _norm(layer, "layer_norm1", tokens)
        attended = _attention(*(_linear(layer, f"self_attn.{part}_proj", normed) for part in "qkv"))
        tokens = tokens + _linear(layer, "self_attn.out_proj", attended)
        tokens = tokens + _perceptron(layer, _norm(layer, "layer_norm2", tokens))
    return tokens


def _attention(queries: numpy.ndarray, keys: numpy.ndarray, values: numpy.ndarray) -> numpy.ndarray:
    heads = []
    for columns in numpy.split(numpy.arange(WIDTH), HEADS):
        shares = numpy.exp(queries[:, columns] @ keys[:, columns].T / len(columns) ** 0.5)
        heads.append(shares / shares.sum(axis=1, keepdims=True) @ values[:, columns])
    return numpy.hstack(heads)


def _perceptron(layer: Tensors, tokens: numpy.ndarray) -> numpy.ndarray:
    hidden = _linear(layer, "mlp.fc1", tokens)
    gate = (1 + numpy.tanh((2 / numpy.pi) ** 0.5 * (hidden + 0.044715 * hidden**3))) / 2  # GELU
    return _linear(layer, "mlp.fc2", hidden * gate)


def _linear(tensors: Tensors, name: str, tokens: numpy.ndarray) -> numpy.ndarray:
    return tokens @ tensors[f"{name}.weight"].T + tensors[f"{name}.bias"]


def _norm(tensors: Tensors, name: str, tokens: numpy.ndarray) -> numpy.ndarray:
    standard = (tokens - tokens.mean(axis=-1, keepdims=True)) / tokens.std(axis=-1, keepdims=True)
    return standard * tensors[f"{name}.weight"] + tensors[f"{name}.bias"]


def _unit(vector: numpy.ndarray) -> list[float]:
    return (vector / numpy.linalg.norm(vector)).tolist()
