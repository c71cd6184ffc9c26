"""The files in `keys/`: their permissions, and the admin token.

Damaged files that can be replaced without loss are replaced, with a warning: the admin token, signing keys
(`node.runtime.tokens`), the node's certificate and its key (`node.membership.join_state`). The cluster's
secret cannot be replaced (`node.runtime.cluster_secret`).
"""

import re
import secrets
import stat
from pathlib import Path
from typing import Final

from node.runtime.logs import get_logger
from storage.directory import write_durably
from storage.system_entries import is_system_entry

log = get_logger("node")

ADMIN_TOKEN: Final = "admin.token"
TOKEN_BYTES: Final = 32
# Operators may write their own token into the file. A shorter text is the rest of a truncated file.
_TOKEN: Final = re.compile(r"[!-~]{16,1024}")


def protect(keys: Path) -> None:
    """Remove the permissions of other users from all files in `keys`. Raises OSError."""
    for path in (keys, *keys.rglob("*")):
        mode = stat.S_IMODE(path.stat().st_mode)
        if mode & 0o077 and not any(map(is_system_entry, path.relative_to(keys).parts)):
            path.chmod(mode & 0o700)
            log.warning("key_file_was_open_to_others", path=str(path), mode=f"{mode:04o}")


def admin_token(keys: Path) -> str:
    """Return the token that the admin listener requires. It is replaced if the file is missing, empty or
    truncated: with an empty token, everybody would have access."""
    path = keys / ADMIN_TOKEN
    try:
        stored = path.read_text("ascii", errors="replace").strip()
        if _TOKEN.fullmatch(stored):
            return stored
        log.warning("admin_token_replaced", path=str(path), reason=f"it had {len(stored)} characters")
    except FileNotFoundError:
        pass
    token = secrets.token_urlsafe(TOKEN_BYTES)
    write_durably(path, token.encode())
    return token
