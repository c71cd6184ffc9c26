"""The converted model gives the vectors of the original."""

import json
import subprocess
import sys

import numpy
import pytest
from PIL import Image

from node.features.picture_search.model import conversion
from node.features.picture_search.model.encoders import PictureEncoder, TextEncoder
from node.features.picture_search.model.files import model_folder
from node.features.picture_search.model.graph import INPUT, Graph
from node.features.picture_search.model.reference import drawings, least_cosine
from node.features.picture_search.model.release import SIGLIP
from node.images.onnx_sessions import open_session
from tests.proof_scale import IS_SMALL


@pytest.fixture
def model(release, source, tmp_path, monkeypatch):
    monkeypatch.setattr(conversion, "SLICE_ROWS", 64)
    conversion.convert(source, tmp_path / "model", lambda _: None)
    return tmp_path / "model"


@pytest.mark.slow
def test_both_towers_agree_with_an_independent_computation(model, release):
    assert least_cosine(model, release.reference) > 0.998
    texts, pictures = TextEncoder(model), PictureEncoder(model)
    assert texts.encode("vögel") @ texts.encode("a red circle") < 0.95
    assert numpy.dot(*map(pictures.encode, drawings().values())) < 0.95


@pytest.mark.slow
def test_case_spaces_and_composition_do_not_change_a_query(model):
    encode = TextEncoder(model).encode
    assert (encode("\tVO\u0308GEL\u00a0 Heron\n") == encode("vögel heron")).all()


@pytest.mark.slow
def test_any_text_and_any_picture_get_a_vector(model):
    vectors = list(map(TextEncoder(model).encode, ("", "\0", "鷺🦆", "heron " * 500)))
    pictures = [Image.new(mode, (1, 900)) for mode in ("1", "L", "P", "RGBA", "CMYK")]
    vectors += map(PictureEncoder(model).encode, pictures)
    assert numpy.linalg.norm(vectors, axis=1) == pytest.approx(1)


def test_outliers_do_not_round_other_channels_and_tokens_away(tmp_path):
    chance = numpy.random.default_rng(1)
    tokens, weight = (chance.standard_normal((rows, 128), numpy.float32) for rows in (4, 128))
    tokens[:, 5], weight[:, 5] = 0, 30
    tokens[1] *= 1000
    tokens[3] = 0
    with (tmp_path / "weights").open("wb") as file:
        graph = Graph(file)
        output = graph.fast_linear(INPUT, weight, numpy.zeros(128, numpy.float32))
    (tmp_path / "graph.onnx").write_bytes(graph.encode(tokens.shape, output))
    (product,) = open_session(tmp_path / "graph.onnx").run(None, {INPUT: tokens})
    exact = tokens @ weight.T
    assert (numpy.linalg.norm(product - exact, axis=1) <= 0.05 * numpy.linalg.norm(exact, axis=1)).all()


@pytest.mark.proof
@pytest.mark.skipif(IS_SMALL, reason="downloads the real model; `make proofs` runs it")
def test_the_real_model_is_installed_and_matches_words_with_pictures(data):
    words = [
        sys.executable,
        "-m",
        "tests.cli.heliograph",
        "picture-search",
        "install",
        "--data",
        data,
        "--json",
    ]
    assert json.loads(subprocess.check_output(words))["revision"] == SIGLIP.revision
    model = model_folder(data)
    assert sum(path.stat().st_size for path in data.rglob("*")) <= SIGLIP.converted_bytes
    assert least_cosine(model, SIGLIP.reference) >= 0.99
    circle, square = map(PictureEncoder(model).encode, drawings().values())
    encode = TextEncoder(model).encode
    for query in ("A red circle", "Roter Kreis", "un cercle rouge"):
        assert encode(query) @ circle > encode(query) @ square
    for query in ("A blue square", "Blaues Quadrat", "un cuadrado azul"):
        assert encode(query) @ square > encode(query) @ circle
