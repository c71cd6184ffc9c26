"""The data of the cluster page, from the reports of the nodes; pure.

It contains no texts: a `Line` is a key in `words/` with its values, so that the page and its script show the
same text in every language.
"""

from collections.abc import Iterable, Mapping, Sequence
from string import ascii_lowercase, ascii_uppercase, digits
from typing import Final

import msgspec

from cluster.members.move_progress import MoveProgress
from cluster.network_problems import NETWORK_KINDS
from cluster.partition.keys import META_PARTITION
from cluster.status import (
    CLOCK_OFF_MS_MAX,
    NAME_LETTERS,
    STARVED_PERCENT,
    CacheReport,
    NodeReport,
    Overview,
    Picture,
    Seen,
    broken_links,
    lagging,
    leaders,
)

SEGMENTS_MAX: Final = 512  # of the ring; with more partitions, each segment shows several
HUES: Final = 7  # colours in the style sheet; with more nodes, several have the same one
LETTERS: Final = ascii_uppercase + ascii_lowercase + digits + "ΔΩ"  # for as many nodes as a cluster can have
LANES_MAX: Final = 12  # of the ring; with more nodes, a single lane only shows partitions with problems
UNITS: Final = ("kB", "MB", "GB", "TB")
AGES: Final = (
    (120, 1, "s"),
    (7200, 60, "min"),
    (172800, 3600, "h"),
)  # (below these seconds, seconds per unit, unit)
DAY_S: Final = 86400
HEALTHY, DEGRADED, STOPPED = "well", "limping", "stopped"

Values = dict[str, str | int]


class Line(msgspec.Struct, frozen=True):
    """A text of the web app (`words/`) with its values."""

    key: str
    values: Values = {}


class Fact(msgspec.Struct, frozen=True):
    name: str  # the key of its label
    line: Line
    is_odd: bool = False  # needs an operator's attention


class NodeView(msgspec.Struct, frozen=True):
    node_id: str
    letter: str
    hue: int  # 1 to HUES
    name: str
    address: str  # for other nodes
    serves: str  # the URL for clients; empty if unknown
    zone: str
    is_me: bool
    heard: bool
    state: Line
    facts: tuple[Fact, ...]
    share: int  # percent of the usable disk space that is used
    up_s: float  # with the next two: counters, from which the page computes rates
    cpu_s: float
    applied: int
    is_edge: bool = False


class Segment(msgspec.Struct, array_like=True, frozen=True):
    """One partition, or several consecutive ones."""

    label: str
    lane: int  # of the node that leads most of it; -1 if a partition has no leader
    leaders: str  # letters
    voters: str
    behind: str


class LetterView(msgspec.Struct, frozen=True):
    """A dead letter."""

    path: str  # in the API; add `/retry` or `/drop`
    what: Line
    detail: str
    at: str


class ClusterView(msgspec.Struct, frozen=True):
    alone: bool
    tone: str  # HEALTHY, DEGRADED or STOPPED
    sentence: Line  # the status in one sentence
    notes: tuple[Line, ...]  # more details
    nodes: tuple[NodeView, ...]
    says: Line  # the ring as text, for screen readers
    ring: tuple[Segment, ...]
    meta: Segment
    letters: tuple[LetterView, ...]
    more_letters: bool
    layout_version: int = 0  # the page must be loaded again after a change
    moving: tuple[Line, ...] = ()  # progress of moving photographs to their nodes
    is_paused: bool = False  # photographs are not moved


def cluster_view(
    overview: Overview,
    dead_letters: Sequence[LetterView],
    more_letters: bool,
    now_ms: int,
    progress: MoveProgress | None = None,
) -> ClusterView:
    """`progress`: of moving photographs, on a member of a cluster."""
    picture = overview.picture
    letter_of = letters(overview.zones)
    ring, meta = segments(overview, letter_of)
    nodes = tuple(_node(seen, overview, letter_of, now_ms) for seen in sorted_by(picture.members, letter_of))
    missed = [seen for seen in picture.members if not seen.heard and not seen.switched_off]
    away = [letter_of[seen.node_id] for seen in missed]
    since = [age_text(overview.unreachable_s[seen.node_id]) for seen in missed
             if seen.node_id in overview.unreachable_s]  # fmt: skip
    tone, sentence = verdict(picture, sorted(away), since[0] if since else "")
    return ClusterView(
        alone=picture.alone,
        tone=tone,
        sentence=sentence,
        notes=_notes(overview, letter_of),
        nodes=nodes,
        says=_says(overview, letter_of, ring),
        ring=ring,
        meta=meta,
        letters=tuple(dead_letters),
        more_letters=more_letters,
        layout_version=overview.layout_version,
        moving=_moving(overview, progress) if progress is not None else (),
        is_paused=progress is not None and progress.is_paused,
    )


def letters(nodes: Iterable[str]) -> dict[str, str]:
    """Name the nodes, in the order in which they joined."""
    return dict(zip(nodes, LETTERS, strict=False))


def hue_of(position: int) -> int:
    return position % HUES + 1


def short_name(node: str) -> str:
    return node[:NAME_LETTERS]


def sorted_by(members: Iterable[Seen], letter_of: Mapping[str, str]) -> list[Seen]:
    return sorted(members, key=lambda seen: LETTERS.index(letter_of[seen.node_id]))


# --- the whole, in one sentence --------------------------------------------------------------------------
def verdict(picture: Picture, away: Sequence[str], since: str) -> tuple[str, Line]:
    """`away`: the letters of unreachable nodes; `since`: for how long, if it is only one."""
    full = [seen.full for seen in picture.members if seen.heard and seen.full]
    if picture.groups_without_leader == picture.groups and away:
        return STOPPED, Line("cluster_stopped", {"nodes": _listed(away)})
    if picture.groups_without_leader:
        values: Values = {"count": picture.groups_without_leader, "groups": picture.groups}
        return STOPPED, Line("cluster_partly", values)
    if picture.writes != "taken":
        return STOPPED, Line("cluster_not_reached")
    if full and len(full) == picture.heard:
        return STOPPED, Line("cluster_full", {"why": full[0]})
    if picture.alone:
        return DEGRADED if picture.words else HEALTHY, Line("cluster_alone")
    if len(away) == 1:
        key = "cluster_missing_since" if since else "cluster_missing"
        return DEGRADED, Line(key, {"nodes": away[0], **({"since": since} if since else {})})
    if away:
        return DEGRADED, Line("cluster_missing_many", {"nodes": _listed(away)})
    odd = picture.words or picture.replicas_behind
    return DEGRADED if odd else HEALTHY, Line("cluster_well", {"count": picture.nodes})


def _notes(overview: Overview, letter_of: Mapping[str, str]) -> tuple[Line, ...]:
    picture, lines = overview.picture, []
    if picture.replicas_behind:
        lines.append(Line("cluster_behind", {"count": picture.replicas_behind}))
    if picture.changing:
        lines.append(Line("cluster_changing", {"count": picture.changing}))
    copies = picture.copies
    if copies.partitions_unavailable:
        lines.append(Line("cluster_no_copies", {"count": copies.partitions_unavailable}))
    elif copies.partitions_lacking:
        lacking: Values = {"count": copies.partitions_lacking, "least": copies.least, "wanted": copies.wanted}
        lines.append(Line("cluster_few_copies", lacking))
    network = [found for found in picture.problems if found.kind in NETWORK_KINDS]
    lines += [Line("cluster_note_network", {"what": found.text}) for found in network]
    for pair, through in broken_links(overview.reports).items():
        ends: Values = {"nodes": _listed(sorted(letter_of.get(node, "?") for node in pair))}
        key = "cluster_note_tunnel" if through else "cluster_note_cut"
        lines.append(Line(key, {**ends, "node": letter_of.get(through, "?")} if through else ends))
    if len({(seen.version, seen.level) for seen in picture.members if seen.heard}) > 1:
        lines.append(Line("cluster_note_versions"))
    for seen in sorted_by(picture.members, letter_of):
        values: Values = {"node": letter_of[seen.node_id]}
        if seen.full:
            lines.append(Line("cluster_note_full", {**values, "why": seen.full}))
        if abs(seen.clock_off_ms) > CLOCK_OFF_MS_MAX:
            lines.append(Line("cluster_note_clock", {**values, "off": f"{seen.clock_off_ms:+d}"}))
        if report := overview.reports.get(seen.node_id):
            if report.paused_percent >= STARVED_PERCENT:
                lines.append(Line("cluster_note_starved", values))
            if report.is_drained:
                lines.append(Line("cluster_note_drained", values))
            lines += [
                Line(f"cluster_note_{name}", {**values, "why": why})
                for name, why in (
                    ("rebuilding", report.rebuilding),
                    ("damage", report.shard_damage),
                    ("disk_warning", report.disk_warning),
                )
                if why
            ]
            lines += [
                Line(f"cluster_note_{name}", {**values, "count": count})
                for name, count in (("repaired", report.shards_repaired), ("journal", report.journal_damage))
                if count
            ]
    differences = {difference for report in overview.reports.values() for difference in report.differences}
    lines += [Line("cluster_note_difference", {"what": difference}) for difference in sorted(differences)]
    return tuple(lines)


def _moving(overview: Overview, progress: MoveProgress) -> tuple[Line, ...]:
    lines = []
    if count := progress.blobs_left:
        values: Values = {"count": count, "size": size_text(progress.bytes_left)}
        if seconds := progress.seconds_left:
            lines.append(Line("cluster_copying_for", {**values, "time": age_text(seconds)}))
        else:
            lines.append(Line("cluster_copying", values))
    elif any(node.is_counting for node in progress.nodes):
        lines.append(Line("cluster_checking"))
    if progress.rows_left:
        lines.append(Line("cluster_rows_left", {"number": progress.rows_left}))
    if surplus := sum(report.blobs_surplus for report in overview.reports.values()):
        lines.append(Line("cluster_surplus", {"count": surplus}))
    if progress.is_paused:
        lines.append(Line("cluster_paused"))
    if progress.rate_mb_s:
        lines.append(Line("cluster_limited", {"rate": progress.rate_mb_s}))
    return tuple(lines)


def _listed(names: Sequence[str]) -> str:
    return ", ".join(names)


# --- the nodes -------------------------------------------------------------------------------------------
def _node(seen: Seen, overview: Overview, letter_of: Mapping[str, str], now_ms: int) -> NodeView:
    picture, report = overview.picture, overview.reports.get(seen.node_id)
    letter = letter_of[seen.node_id]
    room = seen.used_bytes + seen.disk_free_bytes
    return NodeView(
        node_id=seen.node_id,
        letter=letter,
        hue=hue_of(LETTERS.index(letter)),
        name=short_name(seen.node_id),
        address=seen.address,
        serves=overview.serves.get(seen.node_id, ""),
        zone=overview.zones[seen.node_id],
        is_me=seen.node_id == picture.node_id,
        heard=seen.heard,
        state=_state(seen, overview),
        facts=_facts(seen, report, picture, now_ms),
        share=round(100 * seen.used_bytes / room) if room else 0,
        up_s=round(report.up_s, 3) if report else 0.0,
        cpu_s=round(report.cpu_s, 3) if report else 0.0,
        applied=report.applied if report else 0,
        is_edge=seen.edge,
    )


def _state(seen: Seen, overview: Overview) -> Line:
    if seen.heard:
        return Line("cluster_this" if seen.node_id == overview.picture.node_id else "cluster_heard")
    away = overview.unreachable_s.get(seen.node_id)
    return Line("cluster_unheard_since", {"since": age_text(away)}) if away else Line("cluster_unheard")


def _facts(seen: Seen, report: NodeReport | None, picture: Picture, now_ms: int) -> tuple[Fact, ...]:
    """For an unreachable node, only what the others report is known."""
    behind = Line("cluster_behind_in", {"count": seen.behind}) if seen.behind else Line("cluster_level")
    if report is None:
        unknown = ("cluster_leads", "cluster_load", "cluster_disk", "cluster_clock", "cluster_blobs")
        rounds = ("cluster_cache", "cluster_repair", "cluster_scrub")
        return (
            *(Fact(name, Line("cluster_unknown")) for name in unknown[:1]),
            Fact("cluster_replicas", behind if seen.behind else Line("cluster_unknown"), bool(seen.behind)),
            *(Fact(name, Line("cluster_unknown")) for name in (*unknown[1:], *rounds)),
        )
    room: Values = {"used": size_text(seen.used_bytes), "free": size_text(seen.disk_free_bytes)}
    return (
        Fact("cluster_leads", Line("cluster_leads_of", {"leads": seen.leads, "groups": picture.groups})),
        Fact("cluster_replicas", behind, bool(seen.behind)),
        Fact("cluster_load", Line("cluster_measuring")),
        Fact("cluster_disk", Line("cluster_disk_of", room), bool(seen.full)),
        Fact("cluster_clock", _clock(seen), abs(seen.clock_off_ms) > CLOCK_OFF_MS_MAX),
        Fact("cluster_blobs", _blobs(report), bool(report.blobs_wanted or report.blobs_damaged)),
        Fact("cluster_cache", _cache(report.cache)),
        Fact("cluster_repair", _round(report.repairing, report.repaired_ms, now_ms)),
        Fact("cluster_scrub", _round(report.scrubbing, report.scrubbed_ms, now_ms)),
    )


def _clock(seen: Seen) -> Line:
    off = seen.clock_off_ms
    return Line("cluster_clock_off", {"off": f"{off:+d}"}) if off else Line("cluster_clock_even")


def _blobs(report: NodeReport) -> Line:
    if report.blobs_damaged:
        return Line("cluster_blobs_damaged", {"count": report.blobs_damaged})
    if report.blobs_wanted:
        return Line("cluster_blobs_wanted", {"count": report.blobs_wanted})
    return Line("cluster_blobs_whole")


def _cache(cache: CacheReport) -> Line:
    if not (reads := cache.hits + cache.misses):
        return Line("cluster_cache_unused")
    return Line("cluster_cache_of", {"size": size_text(cache.bytes), "share": 100 * cache.hits // reads})


def _round(is_running: bool, ended_ms: int, now_ms: int) -> Line:
    if is_running:
        return Line("cluster_running")
    if not ended_ms:
        return Line("cluster_not_yet")
    return Line("cluster_ago", {"age": age_text((now_ms - ended_ms) / 1000)})


# --- the ring --------------------------------------------------------------------------------------------
def segments(overview: Overview, letter_of: Mapping[str, str]) -> tuple[tuple[Segment, ...], Segment]:
    """Return the segments of the partitions in order, and that of the meta group."""
    led, behind = leaders(overview.reports), lagging(overview.reports)
    partitions = sorted(number for number in overview.voters if number != META_PARTITION)
    each = -(-len(partitions) // SEGMENTS_MAX)

    def of(label: str, numbers: Sequence[int]) -> Segment:
        leading = [led[number] for number in numbers if number in led]
        main_leader = max(leading, key=leading.count) if len(leading) == len(numbers) else ""
        return Segment(
            label,
            list(letter_of).index(main_leader) if main_leader in letter_of else -1,
            _joined(leading, letter_of),
            _joined((node for number in numbers for node in overview.voters[number]), letter_of),
            _joined((node for number in numbers for node in behind.get(number, ())), letter_of),
        )

    ring = tuple(
        of(_span(partitions[at : at + each]), partitions[at : at + each])
        for at in range(0, len(partitions), each or 1)
    )
    return ring, of("meta", (META_PARTITION,))


def _span(numbers: Sequence[int]) -> str:
    return str(numbers[0]) if len(numbers) == 1 else f"{numbers[0]}–{numbers[-1]}"


def _joined(nodes: Iterable[str], letter_of: Mapping[str, str]) -> str:
    return "".join(sorted({letter_of[node] for node in nodes if node in letter_of}, key=LETTERS.index))


def _says(overview: Overview, letter_of: Mapping[str, str], ring: Sequence[Segment]) -> Line:
    """Return the ring as text, without the meta group."""
    reports = overview.reports
    partitions = [number for number in overview.voters if number != META_PARTITION]
    has_leader = leaders(reports)
    led = ", ".join(
        f"{letter} {sum(number != META_PARTITION for number in reports[node].leads)}"
        for node, letter in letter_of.items()
        if node in reports
    )
    values: Values = {
        "groups": len(partitions),
        "led": led,
        "none": sum(number not in has_leader for number in partitions),
        "behind": sum(bool(segment.behind) for segment in ring),
    }
    if len(letter_of) > LANES_MAX:
        del values["led"]
        return Line("cluster_ring_says_briefly", values)
    return Line("cluster_ring_says", values)


# --- numbers for people ----------------------------------------------------------------------------------
def size_text(count: int) -> str:
    """Bytes, with three digits."""
    size, unit = float(count), "B"
    for larger in UNITS:
        if size < 999.5:
            break
        size, unit = size / 1000, larger
    return f"{size:.{1 if unit != 'B' and size < 99.95 else 0}f} {unit}"


def age_text(seconds: float) -> str:
    for limit_s, unit_s, unit in AGES:
        if seconds < limit_s:
            return f"{max(0, int(seconds // unit_s))} {unit}"
    return f"{int(seconds // DAY_S)} d"
