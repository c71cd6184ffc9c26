"""Prints the tag and the kinds of keys that a new feature can use: `python -m tests.storage.free_numbers`."""

from node.social.keys import POST_ROWS, USER_ROWS
from tests.storage.declared import KEY_TYPES, UNIONS
from tests.storage.freeze import LEVELLED

SHOWN = 6


def free_kinds(*family):
    used = {key_type._codec._constants[: len(family) + 1] for key_type in KEY_TYPES}
    return [kind for kind in range(0x20, 0x100) if (*family, kind) not in used]


def listed(kinds):
    return " ".join(f"0x{kind:02X}" for kind in kinds[:SHOWN])


if __name__ == "__main__":
    print("tags from:", 1 + max(type_.__struct_config__.tag for union in LEVELLED for type_ in UNIONS[union]))
    print("kinds in USER_ROWS:", listed(free_kinds(USER_ROWS)))
    print("kinds in POST_ROWS:", listed(free_kinds(POST_ROWS)))
    print("kinds without a family:", listed(free_kinds()))
