"""Excludes the index of album uploads, and the progress of indexes, from archives."""

from node.social.grids import UPLOAD_GRIDS
from node.social.index_fills import INDEX_FILLS
from node.social.sections import exclude

exclude("an index of posts, which are in the archive", UPLOAD_GRIDS)
exclude("how far a partition has filled its indexes", INDEX_FILLS)
