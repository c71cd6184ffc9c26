"""Records which objects in a bucket belong to this site; pure.

A copy, a restore or a recovery makes rows that may be older than the bucket, and the original site may still
run. So each object's name contains a *lineage*, a random number, and a site deletes only objects of lineages
that it owns. A restored site inherits all earlier ones: it reads their objects, but owns them only after an
admin has adopted them. Each lineage is a setting of the meta group, whose value is its state.
"""

from typing import Final, NamedTuple

from cluster.members.meta_rows import SETTINGS, Setting, SettingKey, settings
from cluster.partition.keys import META_PARTITION
from storage.rows import Reader, Writer

PREFIX: Final = "lineage/"
CURRENT: Final = "current"  # for new objects; nodes that begin at the same time may each make one
INHERITED: Final = "inherited"
ADOPTED: Final = "adopted"
UNMARKED: Final = "unmarked"  # owned, but a copy of version 1.0 may use it too, and leaves no mark


class Lineages(NamedTuple):
    current: int = 0  # 0: there is none yet
    owned: frozenset[int] = frozenset()
    inherited: frozenset[int] = frozenset()
    adopted: frozenset[int] = frozenset()  # of the owned ones
    unmarked: frozenset[int] = frozenset()  # likewise


def setting(lineage: int) -> str:
    return f"{PREFIX}{lineage:x}"


def read(rows: Reader) -> Lineages:
    states = {
        int(name.removeprefix(PREFIX), 16): row.value
        for name, row in settings(rows).items()
        if name.startswith(PREFIX)
    }
    inherited = frozenset(lineage for lineage, state in states.items() if state == INHERITED)
    current = max((lineage for lineage, state in states.items() if state == CURRENT), default=0)
    adopted = frozenset(lineage for lineage, state in states.items() if state == ADOPTED)
    unmarked = frozenset(lineage for lineage, state in states.items() if state == UNMARKED)
    return Lineages(current, frozenset(states) - inherited, inherited, adopted, unmarked)


def inherit(rows: Writer, now_ms: int) -> None:
    for lineage in sorted(read(rows).owned):
        SETTINGS.put(rows, SettingKey(META_PARTITION, setting(lineage)), Setting(INHERITED, now_ms))
