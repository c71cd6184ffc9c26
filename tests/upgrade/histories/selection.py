"""Chooses few and short logs that together have all traits of many: a greedy weighted set cover."""

import heapq
import re
import zlib
from functools import partial

from msgspec.structs import replace

from cluster.partition import commands
from cluster.partition.keys import OutboxCursorKey
from storage.memory_rows import MemoryRows
from tests.upgrade.histories.replay import NO_OP, steps

# The cost of a log is counted in entries. These convert its other costs, in time and in space.
ROWS_PER_ENTRY = 5
COMPRESSED_BYTES_PER_ENTRY = 100
LOG_COST = 2
# A log that needs changed limits depends on their names, so it is the last choice.
CHANGED_LIMITS_COST = 50
# Logs that cost more write thousands of rows or megabytes to reach one limit.
COST_MAX = 3500
COST_PER_TRAIT_MAX = 100
# Variants lower the limits with such names, one at a time, in logs with at most so many entries.
LOWERED = re.compile(r"node\..*_(MAX|PER_PIECE|AT_ONCE)")
LOWERED_ENTRIES_MAX = 30


class Candidate:
    """A log of which any prefix can be chosen."""

    def __init__(self, log, replayed):
        self.log = log
        self.first = {}  # trait: index of the first entry that has it, in the order of the log
        self._costs = {}  # index: cost of the prefix that ends there
        cost = LOG_COST + CHANGED_LIMITS_COST * bool(log.limits)
        for step, traits in replayed:
            if step.rows and step.types != ["entry:Trim"]:  # `shortened` drops most others
                size = len(zlib.compress(log.entries[step.index - 1], 1))
                cost += 1 + len(step.rows) / ROWS_PER_ENTRY + size / COMPRESSED_BYTES_PER_ENTRY
            if cost > COST_MAX:
                break
            self.first |= dict.fromkeys(traits - self.first.keys(), step.index)
            self._costs[step.index] = cost

    def cost_per_trait(self, covered):
        """Return the cost per new trait of the prefix that has all new traits, or None without any."""
        indexes = [index for trait, index in self.first.items() if trait not in covered]
        return self._costs[indexes[-1]] / len(indexes) if indexes else None

    def shortened(self, traits, tracer):
        """Return the log with only the entries that have these traits, and those whose rows they read."""
        needed = {self.first[trait] for trait in traits}
        prefix = replace(self.log, entries=self.log.entries[: max(needed)])
        for index, writers in reversed(_writers(prefix).items()):
            if index in needed:
                needed |= writers
        entries = [entry if index in needed else NO_OP for index, entry in enumerate(prefix.entries, 1)]
        short = replace(prefix, entries=entries)
        # Entries also depend on the head, and on rows that a scan did not find.
        replayed = tracer.replay(short)
        is_equivalent = len(replayed) == len(needed) and traits <= set().union(*(has for _, has in replayed))
        return short if is_equivalent else prefix


class _RowsThatNoteReads(MemoryRows):
    def __init__(self, read_keys):
        super().__init__()
        self._read_keys = read_keys

    def get(self, key):
        self._read_keys.add(key)
        return super().get(key)

    def scan(self, start, stop, *, reverse=False):
        for key, value in super().scan(start, stop, reverse=reverse):
            self._read_keys.add(key)
            yield key, value


def _writers(log):
    """Return, by the index of each entry, the indexes of the entries that wrote the rows that it reads."""
    read_keys, last_writer, writers = set(), {}, {}
    for step in steps(log, partial(_RowsThatNoteReads, read_keys)):
        writers[step.index] = {last_writer[key] for key in read_keys if key in last_writer}
        # The cursor of an outbox would tie each entry that sends a message to all earlier ones.
        last_writer |= {key: step.index for key, _, _ in step.rows if key[2] != OutboxCursorKey.KIND}
        read_keys.clear()
    return writers


def select(logs, covered, tracer):
    """Return shortened logs with the traits of these logs that are not `covered`, and add those to it."""
    candidates = [Candidate(log, tracer.replay(log)) for log in logs]
    reached, chosen = set(covered), []
    queue = [(0, number) for number in range(len(candidates))]
    while queue:
        cost, number = heapq.heappop(queue)
        current = candidates[number].cost_per_trait(reached)
        if current is None:
            continue
        if current != cost:  # logs that were chosen meanwhile have some of its traits
            heapq.heappush(queue, (current, number))
        elif cost <= COST_PER_TRAIT_MAX:
            chosen.append((candidates[number], candidates[number].first.keys() - reached))
            reached |= candidates[number].first.keys()
    # The logs that were chosen last are the longest ones, and often make earlier ones unnecessary.
    short_logs = []
    for candidate, new_traits in reversed(chosen):
        if traits := new_traits - covered:
            short_logs.append(candidate.shortened(traits, tracer))
            covered |= tracer.traits_of(short_logs[-1])
    return short_logs


def variants(log, tracer):
    """Yield logs that reach what few tests do: the log at an older level, with its last command repeated, and
    with a limit of 1; and each of its commands and messages alone, without the rows that it expects."""
    if sum(map(bool, log.entries)) <= LOWERED_ENTRIES_MAX and not log.limits:
        for name in sorted(filter(LOWERED.fullmatch, tracer.limits_of(log))):
            yield replace(log, source=f"{log.source} (lower limit)", limits={name: 1})
    decoded = [commands.decode(entry) if entry else None for entry in log.entries]

    def variant(name, entries):
        encoded = [commands.encode(entry) if entry else NO_OP for entry in entries]
        return replace(log, source=f"{log.source} ({name})", entries=encoded)

    yield variant("older level", [_at_older_level(entry) for entry in decoded])
    if isinstance(decoded[-1], commands.Execute):
        yield variant("repeated", [*decoded, replace(decoded[-1], scope=0)])
    for entry in decoded:
        if isinstance(entry, commands.Execute):
            yield variant("alone", [entry])
        elif isinstance(entry, commands.Deliver):
            yield variant("alone", [replace(entry, messages=(replace(entry.messages[0], previous=0),))])


def _at_older_level(entry):
    return (
        replace(entry, level=min(entry.level, commands.FEATURE_LEVEL - 1))
        if hasattr(entry, "level")
        else entry
    )
