"""What archives contain of the rows of this feature."""

from node.social.records import ENCODINGS, FAILED_ENCODINGS
from node.social.sections import exclude

exclude("work on photos and videos that is under way", ENCODINGS, FAILED_ENCODINGS)
