"""Maps a person's groups at the provider to admission, a role and managed groups."""

from collections.abc import Collection, Iterable

from node.features.member_groups.provided_names import mappings, matches
from node.features.member_groups.rows import find_named, require_group
from node.runtime.settings import Oidc
from storage.rows import Reader


def role_of(settings: Oidc, groups: Iterable[str]) -> str | None:
    """Return the role that these groups give; None if they are not admitted."""
    names = _plain(groups)
    if names & _plain(settings.admin_groups):
        return "admin"
    if names & _plain(settings.moderator_groups):
        return "moderator"
    return "user" if not settings.allowed_groups or names & _plain(settings.allowed_groups) else None


def local_names(settings: Oidc, groups: Iterable[str], ids: Collection[str] = ()) -> set[str]:
    """Return the names of the site's groups that `oidc.member_groups` gives for these groups."""
    names, pairs = _plain(groups), mappings(settings)
    by_name = {ours or name for theirs, ours in pairs for name in names if matches(theirs, name)}
    return by_name | {ours or theirs for theirs, ours in pairs if theirs in ids}


def managed_group(rows: Reader, name: str) -> int | None:
    group_id = find_named(rows, name)
    return group_id if group_id and require_group(rows, group_id).joining == "managed" else None


def _plain(groups: Iterable[str]) -> set[str]:
    """Keycloak writes `/staff` or `staff`, depending on a switch."""
    return {group.removeprefix("/") for group in groups}
