"""Turns what an operator calls a destination into a location, and chooses the key for a bucket."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from node.buckets.retries import Retries
from node.buckets.signature import AccessKey, read_key
from node.operations.backups.backup_format import BACKUP_NAME, BackupError
from node.operations.backups.locations import BucketPath, Location
from node.runtime.settings import Settings, SettingsError

DEFAULT_REGION: Final = "us-east-1"
PROVIDERS: Final = (".amazonaws.com", ".backblazeb2.com", ".your-objectstorage.com")
SHARED_BUCKET: Final = (
    "the backups are in the bucket that stores the site's photos, so they are no separate copy: "
    "both are lost together. Prefer a bucket of another account or provider"
)


@dataclass(frozen=True)
class Access:
    """How to sign requests to a bucket. What is empty comes from the settings."""

    key: AccessKey | None = None
    region: str = ""


def is_url(destination: str) -> bool:
    return bool(re.match(r"\s*[A-Za-z][A-Za-z0-9]*://", destination))


def access_to(destination: str, settings: Settings, given: Access | None = None) -> Access:
    """Complete `given` from `backup.bucket_*`, and then from `storage.bucket_*` if the host is the same.
    Raises BackupError."""
    given = given or Access()
    if not is_url(destination):
        return given
    key_file, region = settings.backup.bucket_key_file, given.region or settings.backup.bucket_region
    storage = settings.storage
    try:
        if storage.bucket_url and _bucket_of(destination)[:2] == _bucket_of(storage.bucket_url)[:2]:
            key_file, region = key_file or storage.bucket_key_file, region or storage.bucket_region
        return Access(given.key or (read_key(key_file) if key_file else None), region)
    except SettingsError as error:
        raise BackupError(str(error)) from None


def locate(
    destination: str, access: Access, is_abandoned: Callable[[], bool] | None = lambda: False
) -> Location:
    """Return a folder, a bucket, or one backup in either. Sends no request. Raises BackupError, whose
    message does not quote an invalid URL, because that may contain a key. `is_abandoned`: as for
    `Retries`."""
    if not is_url(destination):
        return Path(destination)
    from node.buckets.client import Bucket, split_url  # most nodes never need an HTTP client

    url = destination.strip().rstrip("/")
    try:
        split_url(url)
    except SettingsError as error:
        raise BackupError(str(error)) from None
    parent, _, name = url.rpartition("/")
    url, name = (parent, name) if re.fullmatch(BACKUP_NAME, name) else (url, "")
    if access.key is None:
        raise BackupError(f"bucket {url}: there is no key; use --key-file, or set backup.bucket_key_file")
    if not re.fullmatch(r"[\w.-]*", access.region, re.ASCII):
        raise BackupError(f"bucket {url}: {access.region!r} is not the name of a region")
    return BucketPath(Bucket(url, access.region or DEFAULT_REGION, access.key, Retries(is_abandoned))) / name


def shares_bucket(destination: str, settings: Settings) -> bool:
    """Return whether the destination is in the bucket of the site's photos."""
    photos = settings.storage.bucket_url
    try:
        return bool(photos) and is_url(destination) and _bucket_of(destination) == _bucket_of(photos)
    except SettingsError:  # whoever uses the URL reports it
        return False


def _bucket_of(url: str) -> tuple[str, str, str]:
    """Return the scheme, the host and the path of a bucket. The first segment counts as its name, unless
    the host is known to have it. Raises SettingsError."""
    from node.buckets.client import split_url

    host, path, prefix = split_url(url.strip())
    if not path and prefix and not host.endswith(PROVIDERS):
        path = "/" + prefix.partition("/")[0]
    return urlsplit(url.strip()).scheme, host, path
