"""The versions that are measured, and the content that they serve: this one, after the other one if any.

The first version creates the content through its API, once for a folder. Every measurement runs on new copies
of that data directory, so both versions serve the same pages to the same readers.
"""

import shutil
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

import msgspec

from bench.cases.serve_media import publish
from bench.content import api_content
from bench.content.api_content import Content
from bench.content.pictures import TINY_CAMERA, photograph
from bench.registry import COST_GOAL, OTHER, RATE_GOAL, Run
from bench.results import Goal, Row, with_unit
from bench.servers import cli_node
from bench.servers.cli_node import ROOT, CliNode

IMAGE_SIZE: Final = (2400, 1800)  # of the photo whose variant is served
CONTENT_AGE_MAX_S: Final = 12 * 3600  # its access tokens expire after a day


class Kept(msgspec.Struct, frozen=True):
    """The description of content that later runs may use again."""

    tree: str  # of the version that created it
    created_at: float
    content: Content
    variant: str  # the path of an image


class Versions(msgspec.Struct, frozen=True):
    run: Run
    trees: tuple[Path, ...]  # the last one is this version
    content: Content
    variant: str
    original: Path  # the data directory with the content, on which no node runs again
    scratch: Path  # deleted after the run

    def new_folder(self, name: str) -> Path:
        """Return a path that does not exist yet."""
        return self.scratch / f"{len(list(self.scratch.iterdir())):03}-{name}"

    def copy(self, data: Path | None = None) -> Path:
        """Return a new copy of a data directory; by default of that with the content."""
        return Path(shutil.copytree(data or self.original, self.new_folder("node")))

    @contextmanager
    def nodes(self, core: int | None) -> Iterator[list[CliNode]]:
        """Run a node of each version, with the content."""
        with ExitStack() as stack:
            yield [stack.enter_context(cli_node.running(tree, self.copy(), core)) for tree in self.trees]

    def row(self, what: str, unit: str, values: list[float], goal: Goal, details: str = "") -> Row:
        """Return the row of a value that was measured for each version. A comparison shows the ratio, and
        takes only the direction from `goal`."""
        if len(values) == 1:
            return Row(self.run.benchmark, what, unit, values[0], goal, details)
        other, this = values
        both = f"{with_unit(this, unit)}; {OTHER}: {with_unit(other, unit)}"
        return Row(
            self.run.benchmark, what, "×", this / other, COST_GOAL if goal.at_most else RATE_GOAL, both
        )


@contextmanager
def open_versions(run: Run) -> Iterator[Versions]:
    trees = (run.against, ROOT) if run.against else (ROOT,)
    if not (trees[0] / "cli" / "main.py").is_file():  # Python would find this version instead
        raise FileNotFoundError(f"{run.against} is not a checkout of Heliograph")
    folder = run.folder / (f"{run.benchmark}-tiny" if run.tiny else run.benchmark)
    kept = _load(folder, trees[0]) or _create(folder, trees[0], run.tiny)
    scratch = folder / "scratch"
    shutil.rmtree(scratch, ignore_errors=True)
    scratch.mkdir()
    yield Versions(run, trees, kept.content, kept.variant, folder / "node", scratch)
    shutil.rmtree(scratch)  # after a failure, the logs of the nodes stay


def _load(folder: Path, tree: Path) -> Kept | None:
    try:
        kept = msgspec.json.decode((folder / "content.json").read_bytes(), type=Kept)
    except (FileNotFoundError, msgspec.ValidationError):
        return None
    return kept if kept.tree == str(tree) and time.time() - kept.created_at < CONTENT_AGE_MAX_S else None


def _create(folder: Path, tree: Path, tiny: bool) -> Kept:
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    began = time.time()
    with cli_node.running(tree, folder / "node") as node:
        content = api_content.create(node.port, tiny)
        photo = photograph(TINY_CAMERA if tiny else IMAGE_SIZE)
        variant = publish(node.port, content.tokens[0], photo)["variant"]
    kept = Kept(str(tree), began, content, variant)
    (folder / "content.json").write_bytes(msgspec.json.encode(kept))
    return kept
