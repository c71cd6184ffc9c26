"""Changes the site's settings, texts and logo, and accepts its texts. Each action returns when its result can
be read."""

from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import trio
from blake3 import blake3
from msgspec.structs import replace

from cluster.clock import now_ms
from node.features.site.logo_commands import VERSION_BYTES, AddLogo, StoreLogo
from node.images.jobs import MakeLogo
from node.images.probe import SUPPORTED_TYPES, name_of
from node.images.variant_specs import ImageRefused
from node.images.worker_pool import Pool, PoolFull, WorkerDied, WorkerHindered
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import OFF, SiteChanges
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION
from node.social.people import NOBODY
from node.social.site_texts import AcceptTexts, versions
from node.social.validation import plain_lines

LOGO_BYTES_MAX: Final = 16 << 20  # of an upload; a photo of the club's flag will do
SVG_HEAD_BYTES: Final = 4096  # editors write declarations and comments before `<svg`
REPEATED_MS: Final = 3600 * 1000  # after which the same text is a new version


class SvgRefused(Problem):
    def __init__(self) -> None:
        super().__init__(
            "invalid_media",
            "SVG is not accepted, because it can contain scripts and load other files; "
            "export the logo as a PNG with a transparent background, at least 512 pixels wide",
        )


async def store_logo(caller: Caller, data: bytes, *, is_dark: bool, previewed: str = "") -> str:
    """Store an uploaded picture, which pages do not show yet, and return its version. `previewed` is an
    unsaved version for the other theme, which stays stored. Raises Problem unsupported_media, invalid_media,
    and Refused conflict."""
    caller.require_admin()
    node = caller.node
    if is_dark:
        node.database.require_level(Level.VERSION_1_2)
    if not data:
        raise Problem("unsupported_media", f"the file is empty; send an image: {SUPPORTED_TYPES}")
    if name_of(data[:SVG_HEAD_BYTES]) == name_of(b"<svg"):
        raise SvgRefused
    with TemporaryDirectory(dir=node.directory.work, prefix="logo-") as folder:
        source = Path(folder, "source")
        await trio.to_thread.run_sync(source.write_bytes, data)
        try:
            logo = await node.get(Pool).run(MakeLogo(source, Path(folder, "made")))
        except ImageRefused as refusal:
            raise Problem("invalid_media", refusal.reason) from None
        except WorkerDied:
            raise Problem("invalid_media", "this image cannot be decoded; try another one") from None
        except WorkerHindered, PoolFull:
            raise Problem("unavailable", "many photos are being processed; try again soon") from None
        pictures = tuple((file.name, file.path.read_bytes()) for file in logo.made)
    hasher = blake3()
    for name, picture in pictures:
        hasher.update(name.encode() + b"\0" + picture)
    version = hasher.digest(length=VERSION_BYTES)
    site = await node.site.current_view()
    if node.database.level >= Level.VERSION_1_2:
        kept = tuple(bytes.fromhex(logo) for logo in (site.logo, site.dark_logo, previewed) if logo)
        await caller.do(SITE_PARTITION, AddLogo(version, pictures, kept))
    else:
        await caller.do(SITE_PARTITION, StoreLogo(version, pictures, bytes.fromhex(site.logo)))
    await node.database.require_visible(SITE_PARTITION)
    return version.hex()


async def replace_logo(caller: Caller, data: bytes, *, is_dark: bool) -> str:
    """Store a picture and show it at once. Returns and raises as `store_logo`."""
    version = await store_logo(caller, data, is_dark=is_dark)
    changes = SiteChanges(dark_logo=version) if is_dark else SiteChanges(logo=version)
    await caller.node.site.change(changes, caller.user)
    await caller.audit("change_dark_logo" if is_dark else "change_logo", "logo")
    return version


async def change_settings(caller: Caller, changes: SiteChanges) -> None:
    """Change the site's settings. Raises Refused invalid_field, and then changes nothing."""
    caller.require_admin()
    names = await caller.node.site.change(await _with_federation_url(caller.node, changes), caller.user)
    modes = (getattr(changes, name) for name in ("sign_up", "federation") if name in names)
    await caller.audit_if(bool(names), "change_site", ", ".join(names), next(modes, ""))


async def _with_federation_url(node: Node, changes: SiteChanges) -> SiteChanges:
    """Fix the address under which other servers know the site, if these changes turn federation on."""
    if changes.federation in (None, OFF):
        return changes
    site, url = await node.site.current_view(), node.settings.http.public_url.rstrip("/")
    if site.federation != OFF:
        return changes
    node.database.require_level(Level.STRICT)
    if not url:
        raise Problem("conflict", "federation needs a lasting address: set http.public_url first")
    since_ms = site.federation_since_ms if url == site.federation_url else now_ms()
    return replace(changes, federation_url=url, federation_since_ms=since_ms, federation_on_ms=now_ms())


async def publish_version(caller: Caller, name: str, text: str, *, important: bool) -> None:
    """Publish a new version of a text, which the admin who wrote it accepts. Raises Refused invalid_field."""
    caller.require_admin()
    repeated = await _repeated_version(caller.node, name, text, important=important)
    number = repeated or await caller.node.site.publish_text(caller.user, name, text, important=important)
    if caller.user != NOBODY:
        await accept_version(caller, number)
    await caller.audit_if(not repeated, "publish_text", name, f"version {number}")


async def _repeated_version(node: Node, name: str, text: str, *, important: bool) -> int | None:
    """Return the number of the version in force, if it has just published this text. A request that is sent
    again after a lost response must not make members accept the text twice."""
    in_force = (await node.site.current_view()).texts_version
    with node.database.read() as rows:
        known = versions(rows, SITE_PARTITION)
    for number, row in known:
        if row.name == name and number <= in_force:
            is_same = row.text == plain_lines(text).strip() and row.important >= important
            return number if is_same and row.at_ms >= now_ms() - REPEATED_MS else None
    return None


async def accept_version(caller: Caller, version: int) -> None:
    """Record that the caller accepts the site's texts up to this version."""
    newest = (await caller.node.site.current_view()).texts_version
    await caller.do(caller.home, AcceptTexts(caller.user, min(version, newest)), grows=False)
    await caller.node.database.visible(caller.home)
