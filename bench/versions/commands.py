"""Measurements for which each version runs its own commands: its benchmark of posts, and an import."""

import hashlib
import shutil
import subprocess
from pathlib import Path
from typing import Any, Final

import msgspec

from bench.cases import archives
from bench.registry import COST_GOAL, RATE_GOAL
from bench.results import Row
from bench.servers import cli_node
from bench.versions.checkouts import Versions

IMPORT_PHOTOS: Final = (1000, 300)  # in a full and in a quick run


def _own_folder(versions: Versions, tree: Path) -> Path:
    """Return the folder in which the benchmarks of a version keep their data."""
    name = hashlib.sha256(f"{tree} {versions.run.tiny}".encode()).hexdigest()[:12]
    return versions.run.folder / f"version-{name}"


def _own_benchmark(versions: Versions, tree: Path, name: str) -> dict[str, Any]:
    """Run a benchmark of a version, and return its first row. It gets a tenth of the data, because each
    version would need a quarter of an hour to generate all."""
    run, folder, out = versions.run, _own_folder(versions, tree), versions.new_folder("results")
    knows_tiny = "--tiny" in (tree / "bench" / "__main__.py").read_text()
    size = "--tiny" if run.tiny and knows_tiny else "--quick"
    words = ["-m", "bench", "--only", name, "--folder", str(folder), "--out", str(out), size]
    subprocess.run([cli_node.python_of(tree), *words], cwd=tree, env=cli_node.environment(tree), check=True)
    rows = msgspec.json.decode(next(out.glob("*.json")).read_bytes())["rows"]
    return next(row for row in rows if row["benchmark"] == name)


def own_data(versions: Versions, tree: Path) -> Path:
    """Return the data directory that the benchmarks of a version generate."""
    data = _own_folder(versions, tree) / "data"
    if not (data / "manifest").exists():
        _own_benchmark(versions, tree, "data")
    return data / "node"


def create_posts(versions: Versions) -> list[Row]:
    rows = [_own_benchmark(versions, tree, "create-posts") for tree in versions.trees]
    what = f"{rows[1]['what']}, with a tenth of the data"
    return [versions.row(what, "/s", [row["value"] for row in rows], RATE_GOAL)]


def feeds_during_import(versions: Versions) -> list[Row]:
    source = versions.new_folder("archive")
    archives.write_archive(source, versions.run.size(IMPORT_PHOTOS[0], quick=IMPORT_PHOTOS[1]))
    p99_ms = []
    for tree in versions.trees:
        with cli_node.running(tree, versions.copy(), flags=archives.FLAGS) as node:
            person = archives.Person(node.port, versions.new_folder("home"), tree)
            archives.quiet_feeds(versions.run, node.port, versions.content.tokens)  # fills the caches
            with archives.Feeds(node.port, versions.content.tokens) as importing:
                person.type("import", str(source), "--json")
        shutil.rmtree(node.data)
        p99_ms.append(importing.p99_ms)
    return [versions.row("feed page p99 during an import", "ms", p99_ms, COST_GOAL)]
