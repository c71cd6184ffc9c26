"""A strict parser for version 0.0.4 of the Prometheus text format, including the rules of `promtool check
metrics`.

`parse` raises ValueError with the line that breaks a rule. Scrapers tolerate different mistakes, so only a
page without any is accepted by all of them.
"""

import re
from math import inf, isnan

NAME = re.compile(r"[a-zA-Z_][a-zA-Z0-9_]*")  # colons are reserved for recording rules
SAMPLE = re.compile(r"([a-zA-Z_:][a-zA-Z0-9_:]*)(?:\{(.*)\})? ([^ ]+)(?: (-?[0-9]+))?")
LABEL = re.compile(r'([a-zA-Z_][a-zA-Z0-9_]*)="((?:[^"\\\n]|\\["\\n])*)"(,|$)')
TYPES = {"counter", "gauge", "histogram", "summary", "untyped"}
SUFFIXES = {"histogram": ("_bucket", "_sum", "_count"), "summary": ("", "_sum", "_count")}
NOT_BASE_UNITS = ("milliseconds", "minutes", "hours", "days", "kilobytes", "megabytes", "percent", "ms", "kb")


class Family:
    def __init__(self, name):
        self.name, self.help, self.type = name, None, None
        self.samples = {}  # (sample name, labels as a sorted tuple) → value


def parse(text):
    """Return the metric families of a page by name."""
    if not text.endswith("\n"):
        raise ValueError("the last line does not end with a line feed")
    families, current = {}, None
    for number, line in enumerate(text.splitlines(), 1):
        try:
            current = _line(line, families, current)
        except ValueError as error:
            raise ValueError(f"line {number}: {error}: {line}") from None
    for family in families.values():
        _check(family)
    return families


def _line(line, families, current):
    if not line.strip():
        return current
    if line.startswith("#"):
        _, keyword, name, rest = line.split(" ", 3)
        if keyword not in ("HELP", "TYPE"):
            return current
        if current is None or current.name != name:
            if name in families:
                raise ValueError("a family is described twice, or away from its samples")
            if not NAME.fullmatch(name):
                raise ValueError("invalid metric name")
            current = families[name] = Family(name)
        if getattr(current, keyword.lower()) is not None or current.samples:
            raise ValueError(f"{keyword} is repeated or follows samples")
        if keyword == "TYPE" and rest not in TYPES:
            raise ValueError("unknown type")
        setattr(current, keyword.lower(), rest)
        return current
    found = SAMPLE.fullmatch(line)
    if found is None:
        raise ValueError("invalid sample")
    name, labels, value = found[1], _labels(found[2] or ""), float(found[3])
    if current is None or name not in [current.name + end for end in SUFFIXES.get(current.type, ("",))]:
        raise ValueError("sample outside of its family")
    if (name, labels) in current.samples:
        raise ValueError("duplicate series")
    current.samples[name, labels] = value
    return current


def _labels(text):
    found, at = {}, 0
    while at < len(text):
        label = LABEL.match(text, at)
        if label is None or label[1].startswith("__") or label[1] in found:
            raise ValueError("a label is malformed, reserved or repeated")
        found[label[1]] = label[2]
        at = label.end()
    return tuple(sorted(found.items()))


def _check(family):
    """Check the rules that concern a whole family. Raises ValueError."""
    name, kind = family.name, family.type

    def check(holds, rule):
        if not holds:
            raise ValueError(f"{name}: {rule}")

    check(kind is not None and family.help, "needs a TYPE and a HELP with text")
    check((kind == "counter") == name.endswith("_total"), "counters, and only they, end in _total")
    check(not name.endswith(("_sum", "_count", "_bucket")), "this ending belongs to histograms")
    check(name == name.lower(), "names have no capitals")
    check(not set(name.split("_")) & set(NOT_BASE_UNITS), "use base units")
    for value in family.samples.values():
        check(kind != "counter" or value >= 0, "a counter is never negative")
        check(not isnan(value) or kind == "summary", "not a number")
    if kind == "histogram":
        _check_histogram(family, check)


def _check_histogram(family, check):
    buckets = {}
    for (name, labels), value in family.samples.items():
        if name.endswith("_bucket"):
            own = dict(labels)
            check("le" in own, "a bucket needs its bound")
            buckets.setdefault(tuple(sorted(own.items() - {("le", own["le"])})), {})[float(own["le"])] = value
    for labels, counts in buckets.items():
        in_order = [counts[bound] for bound in sorted(counts)]
        check(inf in counts, "the bucket +Inf is missing")
        check(in_order == sorted(in_order), "buckets are cumulative")
        check(family.samples.get((family.name + "_count", labels)) == counts[inf], "count is the bucket +Inf")
        check((family.name + "_sum", labels) in family.samples, "the sum is missing")
    keys = {labels for (name, labels) in family.samples if not name.endswith("_bucket")}
    check(keys == set(buckets), "each histogram has buckets")
