"""What moderators decided about hashtags: kept out of trends, sensitive, or banned.

A tag has one rule. Photos under a sensitive tag are covered until a reader uncovers them, and such a tag is
in no trends either. A banned tag has no page, and no search, feed or suggestion contains it. Posts keep their
captions.
"""

from collections.abc import Callable, Iterable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.hashtags import find_hashtags
from node.social.keys import SITE_PARTITION
from storage.keys import U16, Key, Text
from storage.records import Codec
from storage.rows import Reader, Table

QUIET: Final = "quiet"  # in no trends
SENSITIVE: Final = "sensitive"
BANNED: Final = "banned"
RULES: Final = (QUIET, SENSITIVE, BANNED)
RULES_MAX: Final = 2000  # each search reads them all
TAG_BYTES_MAX: Final = 400  # which fit into a key


class TagRuleKey(Key, kind=0xB0):
    partition: U16
    tag: Text


class TagRule(msgspec.Struct, array_like=True, frozen=True):
    rule: str  # one of RULES
    by: int  # the moderator; 0: the operator
    at_ms: int


TAG_RULES: Final = Table(TagRuleKey, Codec(TagRule))


class SetTagRule(msgspec.Struct, array_like=True, frozen=True, tag=750):
    """Sent to SITE_PARTITION. An empty rule removes the present one. Refused `invalid_field`, `conflict`."""

    by: int
    tag: str
    rule: str


def set_rule(apply: Apply, command: SetTagRule) -> None:
    check_tag(command.tag)
    key = TagRuleKey(apply.partition, command.tag)
    if not command.rule:
        if TAG_RULES.has(apply, key):
            TAG_RULES.delete(apply, key)
        return
    if command.rule not in RULES:
        raise Refused("invalid_field", f"rule: want one of {', '.join(RULES)}")
    if not TAG_RULES.has(apply, key):
        count = sum(1 for _ in islice(TAG_RULES.scan(apply, apply.partition), RULES_MAX))
        if count == RULES_MAX:
            raise Refused("conflict", f"a site has rules for at most {RULES_MAX} hashtags")
    TAG_RULES.put(apply, key, TagRule(command.rule, command.by, apply.now))


def check_tag(tag: str) -> None:
    """Raises Refused `invalid_field` for a tag that cannot be stored."""
    if not tag or len(tag.encode()) > TAG_BYTES_MAX:
        raise Refused("invalid_field", f"tag: want a hashtag of at most {TAG_BYTES_MAX} bytes")


def tag_named(text: str) -> str:
    """Return the hashtag that somebody means, in the form in which it is stored; empty if it cannot be
    one."""
    text = "#" + text.strip().lstrip("#＃")
    hashtag = next(find_hashtags(text), None)
    if hashtag is None or hashtag.end != len(text) or len(hashtag.name.encode()) > TAG_BYTES_MAX:
        return ""
    return hashtag.name


def all_rules(rows: Reader) -> dict[str, str]:
    """Return the rule of each hashtag that has one."""
    return {key.tag: row.rule for key, row in TAG_RULES.scan(rows, SITE_PARTITION)}


def not_banned(rows: Reader, tags: Iterable[str]) -> list[str]:
    return [tag for tag in tags if rule_of(rows, tag) != BANNED]


def rule_of(rows: Reader, tag: str) -> str:
    """Return the rule of a hashtag; empty if there is none."""
    row = TAG_RULES.get(rows, TagRuleKey(SITE_PARTITION, tag))
    return row.rule if row else ""


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {SetTagRule: set_rule}
