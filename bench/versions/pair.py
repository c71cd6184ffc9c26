"""Two versions and the content that both serve.

The other version creates the content through its API, once for a folder. Every measurement runs on new copies
of that data directory, so both versions serve the same pages to the same readers.
"""

import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import msgspec

from bench.cases.serve_media import publish
from bench.content import api_content
from bench.content.api_content import Content
from bench.content.pictures import TINY_CAMERA, photograph
from bench.registry import Run
from bench.results import Goal, Row, with_unit
from bench.servers import cli_node
from bench.servers.cli_node import ROOT, CliNode

OTHER: Final = "the other version"
IMAGE_SIZE: Final = (2400, 1800)  # of the photo whose variant is served
CONTENT_AGE_MAX_S: Final = 12 * 3600  # its access tokens expire after a day


class Kept(msgspec.Struct, frozen=True):
    """The description of content that later runs may use again."""

    tree: str  # of the version that created it
    created_at: float
    content: Content
    variant: str  # the path of an image


class Pair(msgspec.Struct, frozen=True):
    run: Run
    trees: tuple[Path, Path]  # the other version and this one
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
    def nodes(self, core: int | None) -> Iterator[tuple[CliNode, CliNode]]:
        """Run a node of the other version and one of this version, both with the content."""
        with (
            cli_node.running(self.trees[0], self.copy(), core) as other,
            cli_node.running(self.trees[1], self.copy(), core) as this,
        ):
            yield other, this

    def row(self, what: str, unit: str, values: list[float], goal: Goal | None, details: str = "") -> Row:
        """Return the row of a value that was measured for the other version and for this one."""
        other, this = values
        text = f"{OTHER}: {with_unit(other, unit)}" + (f"; {details}" if details else "")
        return Row(self.run.benchmark, what, unit, this, goal, text)


@contextmanager
def open_pair(run: Run) -> Iterator[Pair]:
    assert run.against is not None
    if not (run.against / "cli" / "main.py").is_file():  # Python would find this version instead
        raise FileNotFoundError(f"{run.against} is not a checkout of Heliograph")
    folder = run.folder / ("against-tiny" if run.tiny else "against")
    kept = _load(folder, run.against) or _create(folder, run.against, run.tiny)
    scratch = folder / "scratch"
    shutil.rmtree(scratch, ignore_errors=True)
    scratch.mkdir()
    yield Pair(run, (run.against, ROOT), kept.content, kept.variant, folder / "node", scratch)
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
