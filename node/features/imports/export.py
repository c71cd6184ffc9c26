"""What archives contain of the rows of this feature."""

from node.features.imports.linked_post_commands import LINKED_OWNERS, LINKED_POSTS
from node.social.records import IMPORTS
from node.social.sections import exclude

exclude("an index of posts, which are in the archive", IMPORTS)
exclude("posts that are being imported, and the results", LINKED_POSTS, LINKED_OWNERS)
