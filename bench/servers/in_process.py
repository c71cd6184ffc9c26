"""Runs a node without its listeners in this process, for benchmarks that do not use HTTP."""

import shutil
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path

import trio

from bench.content.bench_data import node_folder
from bench.registry import Run
from bench.servers.process_tuning import tune_like_a_node
from node.app import open_node
from node.runtime.logs import set_up
from node.runtime.node import Node
from node.runtime.settings_sources import load
from storage.directory import DataDirectory


@asynccontextmanager
async def services_of(data: Path, flags: Sequence[str] = ()) -> AsyncIterator[Node]:
    """Run all services of a node with the data directory `data`."""
    settings = load(flags=flags, environment={})
    set_up(form=settings.logs.format, level="warning")
    tune_like_a_node()
    with DataDirectory.open(data, now=time.time(), shard_count=settings.storage.shards) as directory:
        async with open_node(directory, settings, trio.Event()) as services:
            yield services


@contextmanager
def copied_data(run: Run, name: str = "copy") -> Iterator[Path]:
    """Copy the data directory for a benchmark that adds posts or likes, and delete the copy afterwards. So a
    later run with the same folder has the same data."""
    copy = copy_data(run, node_folder(run), name)
    try:
        yield copy
    finally:
        shutil.rmtree(copy)


def copy_data(run: Run, data: Path, name: str = "copy") -> Path:
    """Copy a data directory, for a benchmark that adds to it. The caller deletes the copy."""
    copy = run.folder / f"{name}-{run.benchmark}"
    if copy.exists():
        shutil.rmtree(copy)
    shutil.copytree(data, copy)
    return copy
