"""The version that this process runs. It is read once: each lookup searches the installed packages, which an
upgrade replaces while the node runs, and leaves reference cycles."""

from importlib.metadata import version
from typing import Final

VERSION: Final = version("heliograph")
