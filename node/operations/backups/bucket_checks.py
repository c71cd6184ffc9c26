"""Checks the buckets that the settings name: that of the photos, and that of the backups."""

from contextlib import closing, suppress
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from node.buckets.check import Checked, check_bucket, harmful_rules
from node.buckets.lifecycle_rules import PHOTOS, Contents
from node.buckets.signature import read_key
from node.operations.backups.backup_format import BackupError
from node.operations.backups.bucket_access import SHARED_BUCKET, access_to, is_url, locate, shares_bucket
from node.operations.backups.locations import PREFIX, BucketPath
from node.runtime.settings import Settings, SettingsError

if TYPE_CHECKING:
    from node.buckets.client import Bucket

FOR_PHOTOS: Final = "storage.bucket_url"
FOR_BACKUPS: Final = "backup.destination"
# All backups share their photos and their key, so a rule that expires old objects damages the newest, too.
CONTENTS: Final[dict[str, Contents]] = {FOR_PHOTOS: PHOTOS, FOR_BACKUPS: {PREFIX: ("backups", True)}}


def check_buckets(settings: Settings) -> list[Checked]:
    """Blocks. The list is empty if the settings name no bucket."""
    results = []
    for setting in _in_use(settings):
        is_backups = setting == FOR_BACKUPS
        try:
            with closing(_open(setting, settings)) as bucket:
                checked = check_bucket(setting, bucket, CONTENTS[setting], PREFIX if is_backups else "")
        except (BackupError, SettingsError) as error:
            checked = Checked(setting, "", ok=False, problems=(f"{setting}: {error}",))
        if is_backups and shares_bucket(settings.backup.destination, settings):
            checked = replace(checked, warnings=(*checked.warnings, SHARED_BUCKET))
        results.append(checked)
    return results


def check_rules(settings: Settings) -> list[str]:
    """Describe the lifecycle rules that harm photos or backups. Blocks, and writes nothing."""
    warnings = []
    for setting in _in_use(settings):
        # Whatever uses the bucket reports unusable settings.
        with suppress(BackupError, SettingsError), closing(_open(setting, settings)) as bucket:
            warnings += harmful_rules(bucket, CONTENTS[setting])
    return warnings


def _in_use(settings: Settings) -> list[str]:
    urls = {FOR_PHOTOS: settings.storage.bucket_url, FOR_BACKUPS: is_url(settings.backup.destination)}
    return [setting for setting, is_set in urls.items() if is_set]


def _open(setting: str, settings: Settings) -> Bucket:
    from node.buckets.client import Bucket

    storage, destination = settings.storage, settings.backup.destination
    if setting == FOR_BACKUPS:
        root = locate(destination, access_to(destination, settings), None)
        assert isinstance(root, BucketPath)
        return root.bucket
    if not storage.bucket_key_file:
        raise SettingsError("it needs storage.bucket_key_file")
    return Bucket(storage.bucket_url, storage.bucket_region, read_key(storage.bucket_key_file))
