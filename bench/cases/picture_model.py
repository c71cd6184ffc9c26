"""Compares the 8-bit model of the picture search with the same graph in 32 bits. A tiny run uses a tiny
model; the others download the real one."""

import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from bench.content.tiny_model import write_tiny_model
from bench.registry import Run
from bench.results import Goal, Row, at_least, at_most, skipped
from cli.operator.model_download import DownloadFailed, download
from node.features.picture_search.model.conversion import convert
from node.features.picture_search.model.encoders import PictureEncoder, TextEncoder
from node.features.picture_search.model.files import model_folder
from node.features.picture_search.model.graph import Graph
from node.features.picture_search.model.installer import install
from node.features.picture_search.model.reference import COSINE_MIN, drawings, least_cosine
from node.features.picture_search.model.release import SIGLIP, Release

COSINE: Final = "least cosine to the reference vectors"


class FloatGraph(Graph):
    fast_linear = Graph.exact_linear


def fetched_model(run: Run) -> tuple[Release, Path]:
    """Return the release and the folder of its files. Raises DownloadFailed."""
    source = run.folder / ("tiny-model" if run.tiny else "picture-model")
    release = write_tiny_model(source) if run.tiny else SIGLIP
    if not run.tiny:
        download(release, source, _ignore)
    return release, source


def measure(run: Run) -> Iterator[Row]:
    try:
        release, source = fetched_model(run)
    except DownloadFailed as error:
        yield skipped(run.benchmark, COSINE, str(error))
        return
    with tempfile.TemporaryDirectory(dir=run.folder) as work:
        data, floats = Path(work, "data"), Path(work, "floats")
        install(data, release, source, lambda *_: _ignore, reserve_bytes=0)
        convert(source, floats, _ignore, FloatGraph)
        folders = model_folder(data), floats
        rounded, exact = (100 * least_cosine(folder, release.reference) for folder in folders)
        yield Row(
            run.benchmark, COSINE, "%", rounded, at_least(100 * COSINE_MIN), f"in 32 bits: {exact:.2f} %"
        )
        picture = drawings()["red circle"].resize((1080, 810))
        calls = [partial(PictureEncoder(folder).encode, picture) for folder in folders]
        yield _compare(run, "photo", calls, at_most(0.7))
        calls = [partial(TextEncoder(folder).encode, "heron at dawn") for folder in folders]
        yield _compare(run, "query", calls, None)


def _compare(run: Run, subject: str, calls: Sequence[Callable[[], object]], goal: Goal | None) -> Row:
    turns = [[_cpu_ms(call) for call in calls] for _ in range(run.size(40, quick=10))]
    ratio = statistics.median(rounded / exact for rounded, exact in turns)
    rounded_ms, exact_ms = map(statistics.median, zip(*turns, strict=True))
    what = f"CPU time for the vector of a {subject}, relative to 32 bits"
    return Row(run.benchmark, what, "×", ratio, goal, f"{rounded_ms:.0f} ms and {exact_ms:.0f} ms")


def _cpu_ms(call: Callable[[], object]) -> float:
    began = time.process_time()
    call()
    return 1000 * (time.process_time() - began)


def _ignore(_byte_count: int) -> None:
    """Show no progress."""
