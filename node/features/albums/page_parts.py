"""The paths of the pages of albums, and the texts with which their forms explain refusals."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.albums.tree_actions import OUTDATED
from node.features.albums.tree_commands import IN_ITSELF, OTHER_PARTITION, TOO_DEEP
from node.features.member_groups.custody_reads import OUTSIDE
from node.features.member_groups.sharing_commands import ARCHIVED, NOT_A_MEMBER
from node.http.request import Request
from node.runtime.database import NOT_UPGRADED
from node.runtime.problems import Problem
from node.web.shell import Web, quota_text

ALBUMS: Final = "/albums"
ALBUM: Final = f"{ALBUMS}/<id:album_id>"
# Texts for refusals that a form explains next to what was typed.
REFUSALS: Final = {
    "invalid_field": "albums_invalid",
    "conflict": "albums_full",
    "text_not_allowed": "text_not_allowed",
    "new_account_limit": "problem_new_account",
    "unsupported_media": "problem_no_picture",
    "invalid_media": "photo_unreadable",
}
BY_DETAIL: Final = {
    ARCHIVED: "groups_cannot_share",
    NOT_A_MEMBER: "groups_cannot_share",
    OUTSIDE: "albums_outside_group",
    TOO_DEEP: "trees_too_deep",
    IN_ITSELF: "trees_in_itself",
    OTHER_PARTITION: "trees_other_partition",
    OUTDATED: "trees_outdated",
    NOT_UPGRADED: "problem_upgrade",
}


def explain(web: Web, request: Request, refusal: Refused | Problem) -> str:
    """Raises the refusal if no form can explain it."""
    if refusal.detail in BY_DETAIL:
        return web.words(request)(BY_DETAIL[refusal.detail])
    if refusal.code == "quota_reached":
        return quota_text(web.words(request), refusal.detail)
    if refusal.code not in REFUSALS:
        raise refusal
    return web.words(request)(REFUSALS[refusal.code])
