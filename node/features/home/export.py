"""Excludes the index of album uploads from archives."""

from node.social.grids import UPLOAD_GRIDS
from node.social.sections import exclude

exclude("an index of posts, which are in the archive", UPLOAD_GRIDS)
