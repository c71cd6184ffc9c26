"""Measures what a log exercises, by replaying it under a tracer.

A *trait* is something that an entry does and that a change of the code could break: it takes a branch, or it
adds, changes or deletes a row of a table. Branches are those of the bytecode, so each half of `a and b`
counts. Traits include the type that was applied, because many commands share one check.
"""

import dis
import sys
from types import ModuleType

from tests.storage.declared import KEY_TYPES, ROOT
from tests.upgrade.histories.replay import steps

TRACED = tuple(f"{ROOT}/{package}/" for package in ("node", "cluster"))
SHARED = f"{ROOT}/cluster/partition/"  # runs alike for all types
FAMILIES = {key_type._codec._constants[0] for key_type in KEY_TYPES if key_type._codec._family}
KIND_IN_FAMILY = 11  # the offset in a key, after the partition, the family and the owner
START = -1  # the offset before a function's first instruction


class Tracer:
    """Numbers the traits of all logs that it replays, and collects the limits that their code reads."""

    def __init__(self):
        self._limits = {}  # id of a traced code object: the limits that it reads, as "module.NAME"
        self._entered = set()  # ids of the code objects that the last replay ran
        self.errors = []  # one for each log that ended early
        self._shared = set()  # ids of the code objects in SHARED
        self._numbers = {}  # trait: number
        self._codes = {}  # id of a code object: (the object, offsets of its jumps or None if not traced)
        self._branches = set()  # of the current entry: (id of the code, from offset, to offset)

    def replay(self, log):
        """Return each `Step` with the numbers of its traits, up to the first entry that raises. Some tests
        provoke that, and others write rows without a command, on which later entries rely."""
        replayed, outer = [], sys.gettrace()
        self._branches.clear()
        self._entered.clear()
        sys.settrace(self._enter)
        try:
            for step in steps(log):
                replayed.append((step, self._traits(step)))
                self._branches.clear()
        except Exception as error:  # noqa: BLE001
            self.errors.append(f"{log.source}: {error!r}")
        finally:
            sys.settrace(outer)
        return replayed

    def traits_of(self, log):
        return {trait for _, traits in self.replay(log) for trait in traits}

    def limits_of(self, log):
        """Return the limits that the functions which apply the log read."""
        self.replay(log)
        return {name for code in self._entered for name in self._limits[code]}

    def all_limits(self):
        return set().union(*self._limits.values())

    def _traits(self, step):
        types = set(step.types[1:]) or {step.types[0]}
        context = types.pop() if len(types) == 1 else ""
        traits = [*self._branches, *step.effective]
        if context:
            traits += [(context, branch) for branch in self._branches if branch[0] not in self._shared]
            traits += [(context, _table(key), old is None, new is None) for key, old, new in step.rows]
        return {self._numbers.setdefault(trait, len(self._numbers)) for trait in traits}

    def _enter(self, frame, event, argument):
        code = id(frame.f_code)  # the hash of a code object is slow
        if code not in self._codes:
            self._learn(frame)
        jumps, last, add = self._codes[code][1], START, self._branches.add
        if jumps is None:
            return None
        self._entered.add(code)

        def follow(frame, event, argument):
            nonlocal last
            if last in jumps:
                add((code, last, frame.f_lasti))
            last = frame.f_lasti
            return follow

        frame.f_trace_lines, frame.f_trace_opcodes = False, True
        return follow

    def _learn(self, frame):
        code, jumps = frame.f_code, None
        if code.co_filename.startswith(TRACED):
            jumps = {START, *(op.offset for op in dis.get_instructions(code) if op.opcode in dis.hasjrel)}
            self._limits[id(code)] = _limits(code, frame.f_globals)
        if code.co_filename.startswith(SHARED):
            self._shared.add(id(code))
        self._codes[id(code)] = code, jumps


def _table(key):
    return (key[2], key[KIND_IN_FAMILY]) if key[2] in FAMILIES else key[2]


def _limits(code, scope):
    """Return the names of the integer constants that the code reads from its own or another module."""
    modules = [scope[name] for name in code.co_names if isinstance(scope.get(name), ModuleType)]
    return {
        f"{names['__name__']}.{name}"
        for names in (scope, *map(vars, modules))
        for name in code.co_names
        if name.isupper() and type(names.get(name)) is int and name != "FEATURE_LEVEL"  # which rises
    }
