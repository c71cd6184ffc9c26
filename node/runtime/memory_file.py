"""Files without a name, which processes share through their descriptors."""

import os
import tempfile


def memory_file(name: str) -> int:
    """Return the descriptor of a new, empty file. It is in memory, unless Python was built without
    `memfd_create`, as some builds of conda and uv are."""
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name)
    folder = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
    with tempfile.TemporaryFile(prefix=name, dir=folder) as file:
        return os.dup(file.fileno())
