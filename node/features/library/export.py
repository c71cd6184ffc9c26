"""Leaves the library's own rows out of archives."""

from node.social.former_readers import FORMER_READERS
from node.social.library_rows import LIBRARIES, LIBRARY_MARKS, LIBRARY_VALUES, SHEET_TEXTS, SHEETS
from node.social.sections import exclude
from node.social.upload_claims import UPLOAD_CLAIMS

exclude(
    "an index of the media and posts, which are in the archive",
    LIBRARIES, LIBRARY_MARKS, SHEETS, SHEET_TEXTS, LIBRARY_VALUES,
)  # fmt: skip
exclude("who saw an upload in its last album; the archive has its texts", FORMER_READERS)
exclude("uploads that are on their way into an album", UPLOAD_CLAIMS)
