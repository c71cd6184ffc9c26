"""What archives contain of the rows of this feature."""

from node.features.checks.forbidden_word_commands import FORBIDDEN_WORDS
from node.features.checks.hash_list_commands import HASH_CHUNKS, HASH_LISTS
from node.social.checked_media import TO_CLASSIFY
from node.social.newcomers import ALLOWANCES
from node.social.sections import exclude

exclude("belongs to the site or a partition, not to a person", HASH_LISTS, HASH_CHUNKS, FORBIDDEN_WORDS)
exclude("work on photos and videos that is under way", TO_CLASSIFY)
exclude("how much a new account did in the last day", ALLOWANCES)
