"""A tiny model, and the command that installs it."""

import pytest
from click.testing import CliRunner

from cli.main import main

# Both need onnxruntime (tests/wheels.py).
write_tiny_model = pytest.importorskip("bench.content.tiny_model").write_tiny_model
install = pytest.importorskip("node.features.picture_search.model.installer").install


@pytest.fixture
def source(tmp_path):
    return tmp_path / "Modell für Bilder"


@pytest.fixture
def release(source):
    return write_tiny_model(source)


@pytest.fixture
def data(tmp_path):
    return tmp_path / "data"


@pytest.fixture
def command(release, data, monkeypatch):
    """Runs `heliograph picture-search …` with the tiny model as the pinned one."""
    monkeypatch.setattr("cli.operator.picture_search.SIGLIP", release)
    monkeypatch.setenv("HELIOGRAPH_DATA", str(data))
    monkeypatch.setenv("HELIOGRAPH_STORAGE_RESERVE_BYTES", "0")
    return lambda *words: CliRunner().invoke(
        main, ["picture-search", *map(str, words)], catch_exceptions=False
    )


@pytest.fixture
def install_in(release, source):
    """Installs the tiny model in a data directory."""
    return lambda data: install(data, release, source, lambda *_: lambda _: None, reserve_bytes=0)
