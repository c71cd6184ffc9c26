"""Leaves the totals and ages of the trash out of archives. `archives/export.py` has its items."""

from node.social.former_places import FORMER_PLACES
from node.social.sections import exclude
from node.social.trash_rows import TRASH_AGES, TRASH_TOTALS

exclude("the total of the trash, and an index of it", TRASH_TOTALS, TRASH_AGES)
exclude("the places to which trashed photos return; the archive has the photos", FORMER_PLACES)
