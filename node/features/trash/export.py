"""Leaves the totals and ages of the trash out of archives. `archives/export.py` has its items."""

from node.social.absences import TRASH_CLOCKS
from node.social.former_places import FORMER_PLACES
from node.social.sections import exclude
from node.social.trash_rows import DELAYED_AGES, TRASH_AGES, TRASH_TOTALS

exclude("the trash's total, clock and indexes", TRASH_TOTALS, TRASH_CLOCKS, TRASH_AGES, DELAYED_AGES)
exclude("the places to which trashed photos return; the archive has the photos", FORMER_PLACES)
