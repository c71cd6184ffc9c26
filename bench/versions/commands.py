"""Measurements for which each version runs its own commands: its benchmark of posts, and an import."""

import hashlib
import shutil
import subprocess
from pathlib import Path
from typing import Any, Final

import msgspec

from bench.cases import archives
from bench.results import Row, at_least, at_most
from bench.servers import cli_node
from bench.versions.pair import Pair

IMPORT_PHOTOS: Final = (1000, 300)  # in a full and in a quick run


def _own_folder(pair: Pair, tree: Path) -> Path:
    """Return the folder in which the benchmarks of a version keep their data."""
    name = hashlib.sha256(f"{tree} {pair.run.tiny}".encode()).hexdigest()[:12]
    return pair.run.folder / f"version-{name}"


def _own_benchmark(pair: Pair, tree: Path, name: str) -> dict[str, Any]:
    """Run a benchmark of a version, and return its first row. It gets a tenth of the data, because each
    version would need a quarter of an hour to generate all."""
    run, folder, out = pair.run, _own_folder(pair, tree), pair.new_folder("results")
    knows_tiny = "--tiny" in (tree / "bench" / "__main__.py").read_text()
    size = "--tiny" if run.tiny and knows_tiny else "--quick"
    words = ["-m", "bench", "--only", name, "--folder", str(folder), "--out", str(out), size]
    subprocess.run([cli_node.python_of(tree), *words], cwd=tree, env=cli_node.environment(tree), check=True)
    rows = msgspec.json.decode(next(out.glob("*.json")).read_bytes())["rows"]
    return next(row for row in rows if row["benchmark"] == name)


def own_data(pair: Pair, tree: Path) -> Path:
    """Return the data directory that the benchmarks of a version generate."""
    data = _own_folder(pair, tree) / "data"
    if not (data / "manifest").exists():
        _own_benchmark(pair, tree, "data")
    return data / "node"


def create_posts(pair: Pair) -> list[Row]:
    rows = [_own_benchmark(pair, tree, "create-posts") for tree in pair.trees]
    what = f"{rows[1]['what']}, with a tenth of the data"
    return [pair.row(what, "/s", [row["value"] for row in rows], at_least(10_000))]


def feeds_during_import(pair: Pair) -> list[Row]:
    source = pair.new_folder("archive")
    archives.write_archive(source, pair.run.size(IMPORT_PHOTOS[0], quick=IMPORT_PHOTOS[1]))
    ratios, details = [], []
    for tree in pair.trees:
        with cli_node.running(tree, pair.copy(), flags=archives.FLAGS) as node:
            person = archives.Person(node.port, pair.new_folder("home"), tree)
            quiet = archives.quiet_feeds(pair.run, node.port, pair.content.tokens)
            with archives.Feeds(node.port, pair.content.tokens) as importing:
                done = person.type("import", str(source), "--json")
        shutil.rmtree(node.data)
        ratios.append(importing.p99_ms / quiet.p99_ms)
        details.append(f"from {quiet.p99_ms:.1f} to {importing.p99_ms:.1f} ms for {done.seconds:.1f} s")
    what = "feed page p99 during an import, relative to before"
    return [pair.row(what, "×", ratios, at_most(2), f"{details[0]}; this one {details[1]}")]
