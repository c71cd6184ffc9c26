"""Explains refusals in the reader's language, for pages and for their scripts; pure.

The `detail` of a problem is English, for programmers, and often stored, so it keeps its words. These tables
find a sentence by those words, and otherwise by the code. A detail about one field begins with its name.
"""

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from cluster.partition.commands import Refused
from node.runtime.database import NOT_UPGRADED
from node.runtime.problems import Problem
from node.social.space_claims import TRASH_ADVICE
from node.social.validation import is_blank, plain_lines
from node.web.i18n import Words
from node.web.numbers import read_number

# Named groups are values of the text, and the first match counts.
BY_DETAIL: Final[dict[str, dict[str, str]]] = {
    "conflict": {
        "be upgraded first|upgrade all nodes|needs an upgrade": "problem_upgrade",
        r"an album has at most (?P<most>\d+) photos": "refusal_album_full",
        r"an album has at most (?P<most>\d+) contributors": "refusal_contributors",
        "the album is full, or|more photos of guests|guests have added": "albums_guest_full",
        "has an album already": "refusal_event_album",
        r"can be in \d+ albums|in \d+ posts already|too many posts show": "refusal_used_often",
        "since the preview": "trees_outdated",
        "different first owners": "trees_other_partition",
        "levels deep": "trees_too_deep",
        "cannot be in itself": "trees_in_itself",
        r"imported \d+ folders": "refusal_folders",
        "the group is archived": "refusal_archived",
        "last leader": "groups_last_leader",
        "never becomes more open": "groups_never_more_open",
        "archive it instead": "groups_in_use",
        r"a group has at most (?P<most>\d+) members": "refusal_members",
        r"a group has at most (?P<most>\d+) leaders": "refusal_leaders",
        r"is in (?P<most>\d+) groups": "refusal_groups",
        r"the site has \d+ groups|too many people share": "refusal_ask_admin",
        "accept more reports now": "appeal_later",
        "wait to join|too many terminals": "refusal_later",
        "too many conversations": "messages_full",
        "has accepted your messages": "messages_wait",
        "collection with this name": "rename_taken",
        r"you have (?P<most>\d+) stories": "refusal_stories",
        r"you can pin at most (?P<count>\d+)": "pins_full",
        r"as many seats as are reserved or booked: (?P<seats>\d+)": "booking_too_few_seats",
        "booked already|that somebody has cannot": "booking_conflict",
        "reservation was not confirmed": "booking_unconfirmed",
        "the season has contests": "refusal_season_used",
        "(is|are) not published": "refusal_unpublished",
        "only you or your close friends": "refusal_few_readers",
        "only your followers can be": "refusal_no_follower",
        "/settings/federation": "problem_opt_in",
        "for members only": "refusal_members_only",
        "in seven days|less than a week ago": "refusal_moved",
        r"try again after|you have had \d+ usernames": "rename_limit",
        "for a contest": "library_why_entry",
        "is in a story": "library_why_story",
        "moderators withhold": "library_why_moderation",
        "could be shifted": "library_why_no_time",
        "between the years": "field_time",
        "being processed|being encoded|until it is ready|only a processed one": "refusal_processing",
        "of guests|a guest|videos, animations|only a photo|only photos|only your own": "refusal_kind",
        "cannot be an avatar": "refusal_avatar",
        "after a post was published|not a draft any more|medium is published": "refusal_published",
        "sends no mail": "refusal_no_mail",
        "no confirmed mail address": "refusal_no_address",
        "there is no passkey": "refusal_no_passkey",
        "passkeys need a site|the last admin": "refusal_ask_admin",
        "push service did not": "push_test_refused",
        "download each|albums in this one separately": "refusal_download",
        "^this decision |suspension has ended": "appeal_closed",
        r"(at most|you (have|muted|organise)|there are) (?P<most>\d+)": "refusal_limit",
    },
    "forbidden": {
        "only members of a group can share": "groups_cannot_share",
        "you have left its group": "albums_outside_group",
    },
    "quota_reached": {"unused uploads": "problem_uploads"},
    "text_not_allowed": {"not allowed on this site": "text_not_allowed"},
    "invalid_field": {
        "before closes_at": "booking_opens_late",
        "after starts_at": "event_ends_early",
        "^plan: .*(at least one row|places)": "refusal_plan",
        "want 1954": "problem_date",
        "want a day|want a date": "field_date",
        "in the future|this time is over": "field_future",
        "(expected|want) (a time|times)|RFC3339": "field_time",
        "^website:": "problem_website",
        "^url:": "webhook_wrong",
        "mail address": "address_wrong",
        "^username: want": "rename_invalid",
        r"a value such as (.*(, | or ))?(?P<example>.+)": "field_example",
        "can ever be tagged|nobody twice": "tag_too_many",
        "is on another server": "refusal_remote",
        "oneself|yourself": "refusal_yourself",
        "there is no (event|user)|has no photo|is not (one|a photo) of your": "refusal_gone",
        "the file is empty|at least one byte": "albums_file_empty",
        "has no file|needs one": "field_photo",
        "one of|enum value": "field_choose",
        r": empty|missing required|needs it|`str` of length >= 1": "field_empty",
        r"(`str` of length <=|characters, at most|characters; \d+ to) (?P<most>\d+)": "field_long",
        r"(at most|1 to) (?P<most>\d+) characters": "field_text",
        r"^characters of \w+: want \d+ to (?P<most>\d+)": "field_text",
        r"_ids: (\d+, )?want 1 to (?P<most>\d+)": "field_some",
        "NUL|control character": "field_characters",
        r"^\w+: want (?P<least>\d+) to (?P<most>\d+)( seats)?$": "field_number",
        r"half points from (?P<least>\d+) to (?P<most>\d+)": "field_half",
        r" from (?P<least>\d+) to (?P<most>\d+)$": "field_number",
        r"(`int` >=|`float` >=) (?P<least>\d+)": "field_least",
        r"(`int` <=|`float` <=|the event has) (?P<most>\d+)": "field_most",
        r"(`array` of length <=|at most|1 to) (?P<most>\d+)": "field_many",
        "expected `int|a (whole )?number": "field_whole",
    },
}
BY_CODE: Final = {
    "unauthenticated": "session_ended",
    "wrong_credentials": "password_wrong",
    "wrong_code": "wrong_code",
    "forbidden": "forbidden_more",
    "suspended": "suspended",
    "session_too_old": "admin_old_session",
    "admin_second_factor": "admin_needs_factor",
    "texts_not_accepted": "texts_not_accepted",
    "too_many_invitations": "invitations_none_left",
    "quota_reached": "problem_quota",
    "new_account_limit": "problem_new_account",
    "not_found": "not_found_more",
    "removed": "not_found_more",
    "too_slow": "problem_too_late",
    "recipient_retired": "messages_retired",
    "conflict": "problem_conflict",
    "precondition_failed": "problem_conflict",
    "invalid_cursor": "problem_conflict",
    "invalid_signature": "problem_too_late",
    "in_review": "text_in_review",
    "edit_locked": "problem_edit_locked",
    "crop_needed": "refusal_crop",
    "sold_out": "booking_gone",
    "not_open": "refusal_not_open",
    "group_name_taken": "groups_name_taken",
    "username_taken": "rename_taken",
    "upload_mismatch": "problem_too_late",
    "upload_expired": "problem_too_late",
    "checksum_mismatch": "problem_too_late",
    "link_ended": "link_ended",
    "too_large": "problem_too_large",
    "unsupported_media": "problem_no_picture",
    "invalid_field": "problem_invalid",
    "invalid_username": "rename_invalid",
    "invalid_password": "invalid_password",
    "invalid_media": "photo_unusable",
    "size_mismatch": "problem_no_picture",
    "type_mismatch": "problem_no_picture",
    "too_many_follows": "problem_follows",
    "too_many_uploads": "problem_uploads",
    "idempotency_key_reused": "form_repeated",
    "rate_limited": "rate_limited",
    "request_in_progress": "problem_more",
    "outcome_unknown": "problem_outcome_unknown",
    "storage_full": "problem_full",
}
# The codes that a form explains next to what was typed. Others lead to another page.
OF_FORMS: Final = frozenset({
    "invalid_field", "invalid_media", "unsupported_media", "too_large", "conflict", "text_not_allowed",
    "texts_not_accepted", "new_account_limit", "quota_reached", "rate_limited", "in_review", "edit_locked",
    "group_name_taken", "username_taken", "recipient_retired", "too_many_invitations",
})  # fmt: skip
_ANY_VALUE: Final = ("", "field_text", "field_number", "field_whole", "field_time")
_FIELD: Final = re.compile(r"(?:Object missing required field `|the field |characters of |facts\.)?(\w+)")


class Mistake(NamedTuple):
    """The reason for a refusal, in the reader's language. It stands next to `field`, if the page has that
    (`mistakes.html`), and otherwise above the form."""

    text: str
    field: str = ""

    def __str__(self) -> str:
        return self.text


class WrongNumber(Problem):
    def __init__(self, mistake: Mistake) -> None:
        super().__init__("invalid_field", mistake.text)
        self.mistake = mistake


class StaleForm(Problem):
    """A form that does not come from a page of the current session. `back` is the path of a new one, `action`
    the key of its name."""

    def __init__(self, back: str, action: str) -> None:
        super().__init__("forbidden", "this form is from an old page; reload the page")
        self.back = back
        self.action = action


def field_of(refusal: Refused | Problem) -> str:
    """Return the first word of the detail, which is a field's name if the refusal is about one."""
    named = _FIELD.match(refusal.detail)
    return getattr(refusal, "field", "") or (named[1] if named else "")


def text_by_detail(refusal: Refused | Problem) -> tuple[str, dict[str, int | str]] | None:
    """Return the key and the values of the text for this particular refusal, if it has one."""
    for pattern, key in BY_DETAIL.get(refusal.code, {}).items():
        if match := re.search(pattern, refusal.detail):
            values = match.groupdict().items()
            return key, {name: int(value) if value.isdecimal() else value for name, value in values}
    return None


def sentence_of(t: Words, refusal: Refused | Problem, typed: str | None = None) -> str:
    """Say why a request was refused, and what to do. `typed` is the value of the field at fault."""
    key, values = text_by_detail(refusal) or ("", {})
    if typed is not None and refusal.code == "invalid_field" and key in _ANY_VALUE and is_blank(typed):
        key = "field_empty"
    elif typed is not None and key == "field_text":
        key = "field_long" if len(plain_lines(typed).strip()) > int(values["most"]) else "field_characters"
    if key:
        return t(key, **values)
    if refusal.code == "text_not_allowed":
        return refusal.detail  # the admins' own message
    if refusal.code == "quota_reached" and (advice := TRASH_ADVICE.search(refusal.detail)):
        megabytes = max(1, round(int(advice[1]) / 10**6))
        return f"{t('problem_quota')} {t('problem_quota_trash', megabytes=megabytes)}"
    status = refusal.status if isinstance(refusal, Problem) else 422
    if status == 503 and "upgraded" in refusal.detail:
        return t("problem_upgrade")
    return t(BY_CODE.get(refusal.code, "problem_more" if status >= 500 else "problem_invalid"))


def mistake_of(
    t: Words, refusal: Refused | Problem, fields: Mapping[str, str], field: str = "", **keys: str
) -> Mistake:
    """Explain why a form with these `fields` was refused. Raises the refusal if the form is not its cause.

    `field` is for refusals that name none. `keys` has the form's own texts, by field or by problem code."""
    if isinstance(refusal, WrongNumber):
        return refusal.mistake
    if refusal.code == "conflict" and refusal.detail == NOT_UPGRADED:
        return Mistake(t("problem_upgrade"))
    is_explained = refusal.code in OF_FORMS or refusal.code in keys or text_by_detail(refusal)
    if not is_explained or isinstance(refusal, StaleForm):
        raise refusal
    if (named := field_of(refusal)) in fields or named in keys or not field:
        field = named
    key = keys.get(field if refusal.code == "invalid_field" else refusal.code)
    return Mistake(t(key) if key else sentence_of(t, refusal, fields.get(field)), field)


def typed_number(t: Words, fields: Mapping[str, str], name: str, least: int, most: int) -> int:
    """Return the whole number in a field. Raises WrongNumber."""
    number = read_number(fields.get(name, ""))
    if number is None or not least <= number <= most:
        raise WrongNumber(Mistake(t("field_number", least=least, most=most), name))
    return int(number)
