"""Whether this node can process videos. Uploads of videos are rejected if it cannot."""

from functools import cache
from importlib.util import find_spec


@cache
def missing() -> str:
    """Return what is missing, as the end of a sentence for the person who uploads a video; empty if nothing
    is."""
    if find_spec("av") is not None:
        return ""
    return "this server cannot process videos. Its operator can add that; `heliograph doctor` says how"
