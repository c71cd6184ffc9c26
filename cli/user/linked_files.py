"""Photos that an archive only links to, for `heliograph import --fetch-from HOST`.

Only addresses on the host that the person names are requested, and redirections are not followed: an archive
must not send requests to anywhere else.
"""

from collections.abc import Iterator
from functools import partial
from tempfile import SpooledTemporaryFile
from typing import BinaryIO, Final, cast
from urllib.parse import urlsplit

from cli.client.output import note
from cli.client.trust import trusted_authorities
from cli.user.archive_files import BLOCK_BYTES, IN_MEMORY_BYTES, Member
from cli.user.import_plan import FileOfPost

FILE_BYTES_MAX: Final = 1 << 30
TIMEOUT_S: Final = 30.0


def linked(host: str, files: list[FileOfPost]) -> Iterator[Member]:
    """Yield the files on this host, one after the other. Files that cannot be fetched are left out."""
    import httpx

    with httpx.Client(timeout=TIMEOUT_S, follow_redirects=False, verify=trusted_authorities()) as client:
        for file in files:
            if not _is_at(host, file.url):
                continue
            content = cast(BinaryIO, SpooledTemporaryFile(IN_MEMORY_BYTES))  # noqa: SIM115
            try:
                with client.stream("GET", file.url) as answer:
                    answer.raise_for_status()
                    for block in answer.iter_bytes(BLOCK_BYTES):
                        content.write(block)
                        if content.tell() > FILE_BYTES_MAX:
                            raise ValueError(f"more than {FILE_BYTES_MAX} bytes")
            except (httpx.HTTPError, httpx.InvalidURL, ValueError, OSError) as error:
                note(f"{file.url}: {error}")
                content.close()
                continue
            size = content.tell()
            content.seek(0)
            yield Member(file.path, size, partial(_same, content))


def _same(content: BinaryIO) -> BinaryIO:
    return content


def _is_at(host: str, url: str) -> bool:
    try:
        parts = urlsplit(url)
    except ValueError:
        return False
    return parts.scheme in ("https", "http") and parts.netloc == host
