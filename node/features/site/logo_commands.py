"""The site's logo in the sizes of headers, browser tabs and installed apps.

The pictures are rows of SITE_PARTITION, not blobs: there are a few small ones, every page needs them, and
every node holds them. A cluster setting names the version that pages show (`node/runtime/site_settings.py`),
so an admin can upload a logo and look at it before others see it.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.keys import SITE_PARTITION
from node.social.photo_sizes import LOGO_NAMES
from storage.keys import U16, Bytes16, Key, Text
from storage.records import Codec
from storage.rows import Reader, Table

BYTES_MAX: Final = 900_000  # of all pictures: a command has at most 1 MiB
VERSION_BYTES: Final = 16


class LogoKey(Key, kind=0x72):
    partition: U16
    version: Bytes16  # a digest of the pictures
    name: Text


class StoreLogo(msgspec.Struct, array_like=True, frozen=True, tag=379):
    """Sent to SITE_PARTITION. Deletes all other versions except `shown`. Refused `invalid_field`."""

    version: bytes
    pictures: tuple[tuple[str, bytes], ...]  # name and PNG
    shown: bytes  # the version that pages show now; empty without one


class AddLogo(msgspec.Struct, array_like=True, frozen=True, tag=2804):
    """Replaces StoreLogo from level 12 on, where a site has a logo for each theme."""

    version: bytes
    pictures: tuple[tuple[str, bytes], ...]
    kept: tuple[bytes, ...]  # the versions that pages or a preview show; all others are deleted


LOGOS: Final = Table(LogoKey, Codec(bytes))


def store_logo(apply: Apply, command: StoreLogo) -> None:
    add_logo(apply, AddLogo(command.version, command.pictures, kept=(command.shown,)))


def add_logo(apply: Apply, command: AddLogo) -> None:
    names = tuple(name for name, _ in command.pictures)
    if len(command.version) != VERSION_BYTES or names != LOGO_NAMES:
        raise Refused("invalid_field", f"pictures: want {', '.join(LOGO_NAMES)}")
    if sum(len(data) for _, data in command.pictures) > BYTES_MAX:
        raise Refused("invalid_field", f"pictures: more than {BYTES_MAX} bytes")
    for key in [key for key, _ in LOGOS.scan(apply, apply.partition)]:
        if key.version not in (command.version, *command.kept):
            LOGOS.delete(apply, key)
    for name, data in command.pictures:
        LOGOS.put(apply, LogoKey(apply.partition, command.version, name), data)


def picture(rows: Reader, partition: int, version: bytes, name: str) -> bytes | None:
    return LOGOS.get(rows, LogoKey(partition, version, name))


def read_picture(rows: Reader, version: str, name: str) -> bytes | None:
    try:
        digest = bytes.fromhex(version)
    except ValueError:
        return None
    if len(digest) != VERSION_BYTES or name not in LOGO_NAMES:
        return None
    return picture(rows, SITE_PARTITION, digest, name)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {StoreLogo: store_logo, AddLogo: add_logo}
