"""Reads whether the site is a copy."""

from typing import Final

from cluster.members.meta_rows import SETTINGS, SettingKey
from cluster.partition.keys import META_PARTITION
from storage.rows import Reader

COPY: Final = "copy"  # a setting of the meta group: the copy's random name, and the evidence


def is_copy(rows: Reader) -> bool:
    row = SETTINGS.get(rows, SettingKey(META_PARTITION, COPY))
    return bool(row and row.value)
