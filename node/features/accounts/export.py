"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.accounts import held_text_rows
from node.features.accounts.card_rows import CARD_NUMBERS
from node.features.accounts.last_sign_in_rows import LAST_SIGN_INS, last_sign_in_ms
from node.features.accounts.members_only_commands import LOCKED
from node.features.accounts.mention_rows import MENTION_TIMES, NAME_TIMES
from node.features.accounts.opening_rows import OPENINGS
from node.features.accounts.push_subscription_commands import PUSH_KEYS
from node.features.accounts.username_commands import USERNAMES, UsernamesKey
from node.social import records
from node.social.closed_site import FIRST_WRITES
from node.social.keys import CountsKey, CredentialKey, UserKey
from node.social.people import rfc3339
from node.social.picture_vectors import PICTURE_OPT_OUTS, allows_picture_search
from node.social.records import DIRECTORY, HANDLES, NAMES, RESTING_NAMES, WAITING_UNTIL
from node.social.sections import exclude, section, username_of
from storage.rows import Reader


@section("held_profile", held_text_rows.HELD_PROFILES)
def held_profile(rows: Reader, user: int) -> Iterator[Any]:
    """Texts of the profile that a moderator has not read yet."""
    held = held_text_rows.HELD_PROFILES.get(rows, held_text_rows.HeldProfileKey(user))
    if held is not None:
        yield {"display_name": held.display_name, "bio": held.bio}


@section("account", records.USERS, records.COUNTS, records.CREDENTIALS, LAST_SIGN_INS)
def account(rows: Reader, user: int) -> Iterator[Any]:
    row = records.USERS.get(rows, UserKey(user))
    counts = records.COUNTS.get(rows, CountsKey(user))
    credential = records.CREDENTIALS.get(rows, CredentialKey(user))
    if row is None:
        return
    more = row.more or records.UserMore()
    signed_in_ms = last_sign_in_ms(rows, user)
    changed_at = rfc3339(credential.changed_ms) if credential and credential.password_hash else None
    yield {
        "id": str(user),
        "username": row.username,
        "role": row.role,
        "state": row.state,
        "retired": more.retired,
        "limited": more.limited,
        "invited_by": username_of(rows, more.invited_by) if more.invited_by else "",
        "downloads": more.downloads,
        "keep_credits": more.keeps_credits,
        "search_engines": not more.refuses_indexing,
        "members_only": bool(more.members_only),
        "featured_album_id": str(more.featured_album) if more.featured_album else None,
        "members_only_locked": more.members_only == LOCKED,
        "accepted_terms": more.accepted_terms,
        "created_at": rfc3339(row.created_ms),
        "password_changed_at": changed_at,
        "last_sign_in_at": rfc3339(signed_in_ms) if signed_in_ms else None,
        "original_bytes": counts.uploads if counts else 0,
    }


@section("account_settings", PICTURE_OPT_OUTS, own=True)
def account_settings(rows: Reader, user: int) -> Iterator[Any]:
    row = records.USERS.get(rows, UserKey(user))
    more = (row and row.more) or records.UserMore()
    yield {
        "downloads": more.downloads,
        "keep_credits": more.keeps_credits,
        "search_engines": not more.refuses_indexing,
        "embedding": not more.refuses_embedding,
        "federates": more.federates is not False and not more.members_only,
        "members_only": bool(more.members_only),
        "picture_search": allows_picture_search(rows, user),
    }


@section("usernames", USERNAMES, own=True)
def usernames(rows: Reader, user: int) -> Iterator[Any]:
    if own := USERNAMES.get(rows, UsernamesKey(user)):
        yield {"usernames": [name for _, name in own.names], "changed_at": list(map(rfc3339, own.changes_ms))}


exclude("an index of usernames", NAMES, HANDLES, RESTING_NAMES, DIRECTORY, NAME_TIMES)
exclude("an index of texts, which are in the archive", MENTION_TIMES)
exclude("who sees the photos of others in albums", OPENINGS)
exclude("whether the account stays for members when the site opens", FIRST_WRITES)
exclude("belongs to the site or a partition, not to a person", PUSH_KEYS)
exclude("which printed card opens the account", CARD_NUMBERS)
exclude("an index of accounts", WAITING_UNTIL)
