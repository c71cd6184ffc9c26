"""Reads the lifecycle rules of a bucket, and finds those that would harm a site. Blocks."""

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Final
from xml.etree.ElementTree import Element

from node.buckets.errors import BucketError

if TYPE_CHECKING:
    from node.buckets.client import Bucket

QUERY: Final = {"lifecycle": ""}
ROOT: Final = "LifecycleConfiguration"
# Classes that are known to need no restore.
INSTANT_CLASSES: Final = ("STANDARD_IA", "ONEZONE_IA", "GLACIER_IR", "NEARLINE", "COLDLINE")

# By prefix: what is stored there, and whether it must be readable without a restore.
Contents = Mapping[str, tuple[str, bool]]
PHOTOS: Final[Contents] = {"originals/": ("photos", False), "pages/": ("photos", True)}


def read_rules(bucket: Bucket) -> list[Element]:
    """Return the bucket's rules, without namespaces. Raises BucketError."""
    try:
        if not bucket.request("GET", None, QUERY).body:  # some servers say "none" this way
            return []
        document = bucket.document(QUERY, ROOT)
    except BucketError as error:
        if error.cause == "missing":
            return []
        raise
    for element in document.iter():
        element.tag = element.tag.rpartition("}")[2]
    return document.findall("Rule")


def classes_of(rule: Element) -> list[str]:
    return [name.text or "" for name in rule.iterfind("Transition/StorageClass")]


def dangers(rules: Iterable[Element], root: str, contents: Contents) -> list[str]:
    """Describe the harm that the rules would do to the objects below `root`."""
    warnings = []
    for rule in rules:
        if rule.findtext("Status") != "Enabled" or rule.find(".//Tag") is not None:
            continue
        prefix, name = rule.findtext(".//Prefix", ""), rule.findtext("ID", "")
        days, date = rule.findtext("Expiration/Days"), rule.findtext("Expiration/Date")
        for own, (what, is_read) in contents.items():
            if not ((root + own).startswith(prefix) or prefix.startswith(root + own)):
                continue
            if days or date:
                when = f"after {days} days" if days else f"from {date} on"
                warnings.append(f"the bucket's rule {name!r} deletes {what} {when}; remove it")
            elif is_read and set(classes_of(rule)).difference(INSTANT_CLASSES):
                warnings.append(f"the bucket's rule {name!r} may archive {what}; limit it to other prefixes")
    return list(dict.fromkeys(warnings))
