"""Measures how long it takes to compare a photo with a million perceptual hashes, in all its mirrored and
turned versions. The index is mapped into memory, as in worker processes."""

import random
import statistics
import time
from typing import Final

from PIL import Image

from bench.registry import Run
from bench.results import Row, at_most
from node.images.hash_index import PDQ, build
from node.images.list_matching import map_index, perceptual_hashes
from node.images.pdq import DISTANCE_MAX, HASH_BYTES

HASHES: Final = 1_000_000
SHARE: Final = "photo compared with 1,000,000 perceptual hashes, CPU time"


def measure(run: Run) -> list[Row]:
    count = run.size(HASHES, quick=HASHES // 10)
    photos = run.size(200, quick=50)
    chance = random.Random(1)
    listed = b"".join(sorted(chance.randbytes(HASH_BYTES) for _ in range(count)))
    path = run.folder / "hashes.index"
    began = time.process_time()
    with path.open("wb") as file:
        file.writelines(build({PDQ: listed}))
    built_s = time.process_time() - began
    index = map_index(path)
    hashing, searching = [], []
    for _ in range(photos):
        picture = Image.frombytes("RGB", (16, 12), chance.randbytes(16 * 12 * 3)).resize((640, 480))
        began = time.process_time()
        hashes = perceptual_hashes(picture)
        hashing.append(time.process_time() - began)
        began = time.process_time()
        index.nearest(hashes, DISTANCE_MAX)
        searching.append(time.process_time() - began)
    size = path.stat().st_size
    path.unlink()
    search_ms, hash_ms = (1000 * statistics.median(times) for times in (searching, hashing))
    slow_ms = 1000 * statistics.quantiles(searching, n=20)[-1]
    details = (
        f"p95 {slow_ms:.1f} ms; hashing it {hash_ms:.1f} ms; index {size / 1e6:,.0f} MB in {built_s:.0f} s"
    )
    note = f"with {count:,} hashes" if run.quick else ""
    return [Row(run.benchmark, SHARE, "ms", search_ms, at_most(5), details, note)]
