"""Data sets of `bench_data` with the files of their blobs, kept for later runs. Nodes run on copies."""

import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

import msgspec
import trio

from bench.content import bench_data
from bench.content.bench_data import Manifest, Scale, blob_content, blob_hashes
from bench.servers import cli_node
from storage.blobs import Blobs

AGE_MAX_S: Final = 24 * 3600  # because Explore prefers recent posts


def generate(folder: Path, scale: Scale) -> Path:
    """Create a data set in `folder`, unless it has a recent one. Returns the folder."""
    return keep(folder, lambda node: trio.run(bench_data.generate, node, scale))


def keep(folder: Path, fill: Callable[[Path], Manifest]) -> Path:
    """Like `generate`, with any function that fills a data directory."""
    if not _is_recent(folder):
        _empty(folder)
        _complete(folder, fill(folder / "node"))
    return folder


def generate_with(tree: Path, folder: Path, *, tiny: bool) -> Path:
    """Like `generate`, with the benchmarks of another version, so that it can open the data. They are those
    of its quick run: 2,000 users."""
    if not _is_recent(folder):
        _empty(folder)
        own = folder / "generated"
        words = ["--only", "data", "--folder", str(own), "--out", str(own), "--tiny" if tiny else "--quick"]
        command = [cli_node.python_of(tree), "-m", "bench", *words]
        subprocess.run(command, cwd=tree, env=cli_node.environment(tree), check=True)
        (own / "data" / "node").rename(folder / "node")
        _complete(folder, manifest_of(own / "data"))
        shutil.rmtree(own)
    return folder


def manifest_of(folder: Path) -> Manifest:
    return msgspec.msgpack.decode((folder / "manifest").read_bytes(), type=Manifest)


def _is_recent(folder: Path) -> bool:
    manifest = folder / "manifest"
    return manifest.exists() and time.time() - manifest.stat().st_mtime < AGE_MAX_S


def _empty(folder: Path) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)


def _complete(folder: Path, manifest: Manifest) -> None:
    """Store the blobs, and then the manifest, which marks the data as complete."""
    node = folder / "node"
    blobs = Blobs(node / "blobs", node / "staging", node / "quarantine", is_durable=False)
    for member in (*manifest.members, *manifest.eager):
        for number, digest in enumerate(blob_hashes(member.username)):
            content = blob_content(member.username, number)
            staged = blobs.stage(len(content))
            staged.write(content)
            blobs.place(staged, digest, 1)
    (folder / "manifest").write_bytes(msgspec.msgpack.encode(manifest))
