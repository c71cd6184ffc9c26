"""What archives contain of the rows of this feature."""

from node.features.feeds.tag_rule_commands import TAG_RULES
from node.social.sections import exclude

exclude("belongs to the site or a partition, not to a person", TAG_RULES)
