"""Reads lists of hashes and makes their indexes. Runs in worker processes, because both take seconds."""

from collections.abc import Iterable
from pathlib import Path
from typing import Final

from blake3 import blake3

from node.features.checks.hash_files import HashList, LineProblem
from node.features.checks.jobs import CheckFile, HashesIndexed, HashesRead, IndexHashes, ReadHashes
from node.images.hash_index import KINDS, build
from node.runtime.text_encodings import read_text
from node.runtime.text_input import NotText
from storage import presence

REASON_MAX: Final = 200  # characters


def read_hashes(job: ReadHashes) -> HashesRead:
    hash_list = HashList(job.kind)
    data = job.source.read_bytes()
    try:  # The letters of file names in an older character set do not matter.
        text = read_text(data).text if b"\0" in data else data.decode("utf-8-sig", "replace")
    except NotText as error:
        return HashesRead(_write_kinds(job, {}), (LineProblem(1, str(error)),), 1, 0)
    hash_list.read(text)
    problems = tuple(LineProblem(problem.line, problem.reason[:REASON_MAX]) for problem in hash_list.problems)
    return HashesRead(_write_kinds(job, hash_list.digests()), problems, hash_list.wrong, hash_list.withdrawn)


def _write_kinds(job: ReadHashes, digests: dict[str, bytes]) -> tuple[CheckFile, ...]:
    parts = [digests.get(kind, b"") for kind in KINDS]
    return tuple(_write(path, (part,)) for path, part in zip(job.paths(), parts, strict=True))


def index_hashes(job: IndexHashes) -> HashesIndexed:
    files = {kind: job.source / kind for kind in KINDS}
    digests = {kind: path.read_bytes() for kind, path in files.items() if presence.exists(path)}
    return HashesIndexed(_write(job.paths()[0], build(digests)))


def _write(path: Path, parts: Iterable[bytes]) -> CheckFile:
    hasher, size = blake3(), 0
    with path.open("wb") as file:
        for part in parts:
            file.write(part)
            hasher.update(part)
            size += len(part)
    return CheckFile(path, size, hasher.digest())
