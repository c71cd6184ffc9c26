"""Finds the modules of all features by their role, so that no list has to name them."""

from functools import cache
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Final

from node.features import FEATURES

FOLDER: Final = Path(__file__).parent


@cache
def modules_named(*patterns: str) -> tuple[ModuleType, ...]:
    """Import the modules whose names match a pattern, such as `*_commands`, in the order of the features."""
    paths = (
        path
        for feature in FEATURES
        for pattern in patterns
        for path in sorted(FOLDER.glob(f"{feature}/{pattern}.py"))
    )
    names = (".".join(path.relative_to(FOLDER).with_suffix("").parts) for path in paths)
    return tuple(import_module(f"{__package__}.{name}") for name in names)
