"""The URLs of avatars; pure.

Avatars are public, even those of private accounts. That of an account for members only needs a key, which is
derived from the account's row. Unlike a signature it never expires, so rendered users can stay in caches.
"""

from hmac import compare_digest
from itertools import islice
from typing import Final

from blake3 import blake3

from node.social.blob_references import OF_HOLDS, blob_partition
from node.social.keys import UserKey
from node.social.records import BLOB_REFERENCES, USERS, Avatar, User
from node.social.visibility import is_members_only
from storage.rows import Reader

KEY_BYTES: Final = 12
REFERENCES_READ_MAX: Final = 1000  # of one file; a whole class may choose the same picture


def avatar_url(media_url: str, files_url: str, account: User) -> str | None:
    """`media_url` begins the URLs of the site's own files, and `files_url` those that a CDN may serve."""
    avatar = account.avatar
    if avatar is None:
        return None
    if account.more and is_members_only(account):
        return f"{media_url}{avatar.jpeg.hex()}.jpeg?avatar={_key(avatar)}"
    return f"{files_url}{avatar.jpeg.hex()}.jpeg"


def opens_avatar(rows: Reader, blob: bytes, key: str) -> bool:
    """Return whether the blob is the present avatar of an active account, and has this key."""
    references = islice(BLOB_REFERENCES.scan(rows, blob_partition(blob), blob), REFERENCES_READ_MAX)
    owners = {reference.owner for _, reference in references} - {OF_HOLDS}
    return any(
        compare_digest(_key(account.avatar).encode(), key.encode(errors="replace"))
        for account in USERS.get_many(rows, map(UserKey, owners)).values()
        if account.state == "active" and account.avatar and account.avatar.jpeg == blob
    )


def _key(avatar: Avatar) -> str:
    """The public URL of an avatar reveals neither its medium nor the hash of its other format."""
    return blake3(avatar.webp + avatar.media.to_bytes(8, "big")).hexdigest(length=KEY_BYTES)
