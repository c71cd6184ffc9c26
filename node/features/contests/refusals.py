"""The refusals that pages explain in the reader's language; pure. Each has the text `contests_no_<name>`."""

from typing import Final

from cluster.partition.commands import Refused

REFUSALS: Final = {
    "closed": ("conflict", "the deadline has passed, or the contest was closed"),
    "limit": ("conflict", "you have reached this contest's limit; replace or withdraw an entry"),
    "full": ("conflict", "the contest or the season is full"),
    "repeated": ("conflict", "you have already entered this photo or title in this contest or season"),
    "class": ("invalid_field", "class_name: want one of the season's classes, or the one assigned to you"),
    "classes": ("invalid_field", "classes: want up to 12 different names with 1 to 40 characters"),
    "class_used": ("conflict", "a used class cannot be removed; to rename it, change no other class"),
    "deadline": ("invalid_field", "deadline: want a time in the future"),
    "scale": ("invalid_field", "mark_max: want more than mark_min, and at most 100"),
    "box": ("conflict", "a contest with entries keeps its size in pixels"),
    "marked": ("conflict", "marking has begun, so only the theme and the description can change"),
    "open": ("conflict", "the contest is still open for entries; close it first"),
    "counted": ("conflict", "marking has ended"),
    "changed": ("conflict", "marks were saved during the import, so nothing was imported; try again"),
    "voting": ("conflict", "the totals are secret until the vote has ended"),
    "vote": ("forbidden", "organisers, and members who joined after the closing, cannot vote"),
    "own": ("forbidden", "you cannot vote for your own entry"),
    "judge": ("invalid_field", "judge_id: want one of the contest's judges"),
    "reason": ("invalid_field", "reason: say why the entry is disqualified"),
    "member": ("invalid_field", "want members of this site who can see the season"),
    "organiser": ("invalid_field", "want an active member of the season's audience as its organiser"),
    "organised": ("conflict", "the season has an organiser, who can add others"),
}


def refusal(name: str) -> Refused:
    return Refused(*REFUSALS[name])


def check_range(field: str, value: int, lowest: int, highest: int) -> None:
    """Raises Refused `invalid_field`."""
    if not lowest <= value <= highest:
        raise Refused("invalid_field", f"{field}: want {lowest} to {highest}")
