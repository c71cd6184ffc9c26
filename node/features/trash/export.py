"""What archives contain of the rows of this feature. `archives/export.py` has the items of the trash."""

from node.social.sections import exclude
from node.social.trash_rows import TRASH_AGES, TRASH_TOTALS

exclude("the total of the trash, and an index of it", TRASH_TOTALS, TRASH_AGES)
