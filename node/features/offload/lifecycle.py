"""Writes the site's lifecycle rules into the configuration of its bucket, and keeps the other rules."""

from typing import Final
from xml.etree import ElementTree
from xml.etree.ElementTree import Element, SubElement

from cluster.partition.commands import Refused
from node.buckets.client import NAMESPACE, Bucket
from node.buckets.errors import BucketError
from node.buckets.lifecycle_rules import INSTANT_CLASSES, PHOTOS, QUERY, ROOT, classes_of, dangers, read_rules
from node.features.offload.object_format import PREFIXES
from node.features.offload.tiers import Tiers, transitions
from node.features.offload.views import Lifecycle, LifecycleStep

NO_CLASSES: Final = (
    "Some servers, such as Garage, have no storage classes: photos then stay in the standard class, and need "
    "no rules. Others have other names: give them with --warm-class and --archive-class"
)


def lifecycle(bucket: Bucket, tiers: Tiers, after_days: float, *, applies: bool) -> Lifecycle:
    """Blocks. Raises Refused `conflict` if the server does not take the rules, else `unavailable`."""
    try:
        before = read_rules(bucket)  # first, because only the bucket can tell its prefix
        own, steps = _own_rules(bucket.prefix, tiers, after_days)
        ids = {f"heliograph {bucket.prefix}{prefix}" for prefix in PREFIXES.values()}
        others = [rule for rule in before if rule.findtext("ID") not in ids]
        if applies:
            _apply(bucket, before, others + own)
    except BucketError as error:
        if error.cause == "other" or error.code == "NotImplemented":
            raise Refused("conflict", f"{error}. {NO_CLASSES}") from None
        raise Refused("unavailable", str(error)) from None
    warnings = dangers(others, bucket.prefix, PHOTOS)
    if any(step.storage_class not in INSTANT_CLASSES for step in steps):
        warnings.append("originals may then need a restore, which takes hours and costs money")
    document = _document(others + own).decode()
    return Lifecycle(
        bucket.url, tuple(steps), tiers.small_bytes, len(others), applies, tuple(warnings), document
    )


def _own_rules(root: str, tiers: Tiers, after_days: float) -> tuple[list[Element], list[LifecycleStep]]:
    rules, steps = [], []
    for is_original, prefix in PREFIXES.items():
        planned = [
            LifecycleStep(root + prefix, *step, step.days + int(after_days))
            for step in transitions(tiers, after_days, is_original=is_original)
        ]
        if planned:
            rules.append(_rule(planned, tiers.small_bytes))
            steps += planned
    return rules, steps


def _rule(steps: list[LifecycleStep], small_bytes: int) -> Element:
    rule = Element("Rule")
    SubElement(rule, "ID").text = f"heliograph {steps[0].prefix}"
    conditions = SubElement(rule, "Filter")
    if small_bytes:
        conditions = SubElement(conditions, "And")
    SubElement(conditions, "Prefix").text = steps[0].prefix
    if small_bytes:
        SubElement(conditions, "ObjectSizeGreaterThan").text = str(small_bytes)
    SubElement(rule, "Status").text = "Enabled"
    for step in steps:
        transition = SubElement(rule, "Transition")
        SubElement(transition, "Days").text = str(step.days)
        SubElement(transition, "StorageClass").text = step.storage_class
    return rule


def _document(rules: list[Element]) -> bytes:
    root = Element(ROOT, xmlns=NAMESPACE)
    root.extend(rules)
    document: bytes = ElementTree.tostring(root)
    return document


def _write(bucket: Bucket, rules: list[Element]) -> None:
    if rules:
        bucket.request("PUT", None, QUERY, body=_document(rules))
    else:
        bucket.request("DELETE", None, QUERY)


def _apply(bucket: Bucket, before: list[Element], rules: list[Element]) -> None:
    """A server without classes may accept the rules and drop their transitions. One that still shows the
    earlier rules has only not spread the new ones yet."""
    _write(bucket, rules)
    stored = {rule.findtext("ID"): classes_of(rule) for rule in read_rules(bucket)}
    if any(classes_of(rule) and stored.get(rule.findtext("ID")) == [] for rule in rules):
        _write(bucket, before)
        raise BucketError(bucket.url, "other", "it ignores changes of class, so its rules stay as they were")
