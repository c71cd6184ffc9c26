"""Puts the entries of the audit log into the reader's words. The stored ones, which the API returns, have
ids, bytes and codes."""

import re
from typing import Final, NamedTuple

from node.features.site.views import LogEntry
from node.web.admin_shell import QUEUE
from node.web.i18n import Words
from node.web.numbers import size_text

_ID: Final = re.compile(r"(?<![\w.@])(?:(?:case|hold) )?([0-9]{12,}|[0-9a-f]{32,})(?![\w.@])")
_COUNTED: Final = re.compile(r"(?:\w+: )?([0-9]+) (words|domains|accounts)(?: \(\w+\))?")
_COUNTS: Final = {"words": "log_words", "domains": "log_domains", "accounts": "queue_accounts"}
# The page of the first id in an entry.
_PATHS: Final = {"show_case": QUEUE, "remove_guest_photo": "/p"}
# The beginning of the keys for the codes in an entry's detail.
_DETAILS: Final = {
    "appeal": "decide_",
    "change_issuer": "log_issuer_",
    "change_rules": "log_switch_",
    "decide_case": "decide_",
    "give_members_only": "log_hiding_",
    "give_role": "role_",
}
_SETTINGS: Final = {
    "name": "site_name", "rules": "text_rules", "sign_up": "sign_up_who", "question": "site_question",
    "invitations_each": "site_invitations_each", "colours": "look_colours", "welcome": "look_welcome",
    "front_page": "look_photos", "posts": "look_posts", "logo": "look_logo", "dark_logo": "look_dark_logo",
    "logo_only": "look_logo_only", "accent": "look_accent", "readers": "readers_who",
    "addresses_days": "retention_addresses_days", "log_days": "retention_log_days",
    "decisions_days": "retention_decisions_days", "trash_days": "retention_trash_days",
    "search_engines": "search_engines", "new_accounts": "new_accounts", "federation": "federation",
    "embedding": "embeds_site",
}  # fmt: skip


class LogLine(NamedTuple):
    title: str
    subject: str
    detail: str
    actor: str
    path: str  # of a page about the subject; empty without one


def log_line(t: Words, entry: LogEntry) -> LogLine:
    subject, detail = _in_words(t, entry.event, _without_ids(entry.subject), entry.detail)
    title = _word(t, "log_", entry.event)
    actor = t("log_deleted_account") if _ID.fullmatch(entry.actor) else entry.actor and f"@{entry.actor}"
    path = ""
    if entry.event in _PATHS and (named := _ID.search(f"{entry.subject} {entry.detail}")):
        path = f"{_PATHS[entry.event]}/{named[1]}"
    return LogLine(title if subject else title.rstrip(": \u00a0"), subject, detail, actor, path)


def _in_words(t: Words, event: str, subject: str, detail: str) -> tuple[str, str]:
    """Return the subject and the detail. Texts that people have typed stay as they are."""
    if event in ("put_words", "remove_words", "import_server_rules", "show_case", "decide_case"):
        subject = _counted(t, subject)
    match event:
        case "announce" | "withdraw_announcement" | "invite":
            return detail, ""
        case "change_rules":
            return t("admin_factor"), _word(t, _DETAILS[event], detail)
        case _ if event in _DETAILS:
            return subject, ", ".join(_word(t, _DETAILS[event], code) for code in detail.split())
        case "change_site":
            names = subject.split(", ")
            mode = _word(t, "mode_" if "sign_up" in names else "federation_mode_", detail)
            return ", ".join(t(_SETTINGS[name]) for name in names if name in _SETTINGS), mode
        case "change_logo" | "change_dark_logo":
            return "", ""
        case "decide_directly":
            codes = _without_ids(detail).split()
            words = (_word(t, "item_" if f"item_{code}" in t.texts else "decide_", code) for code in codes)
            return subject, ", ".join(words)
        case "give_quota" if detail.isdecimal():
            return subject, size_text(t, int(detail)) if int(detail) else t("log_usual_quota")
        case "hold_content":
            held, _, reason = detail.partition(": ")
            return subject, f"{_word(t, 'item_', _without_ids(held))}: {reason}"
        case "import_accounts":
            steps = re.findall(r"members-only (\w+): ([0-9]+)", detail)
            return subject, ", ".join(f"{_word(t, 'log_hiding_', step)}: {count}" for step, count in steps)
        case "make_group":
            return subject, _counted(t, detail)
        case "make_link_permit" | "make_recovery_link":
            return subject, detail and t("log_without_factors")
        case "publish_text":
            return _word(t, "text_", subject), ""
        case "report":
            kind, _, category = detail.partition(" ")
            return subject, f"{_word(t, 'item_', kind)}: {_word(t, 'report_', category)}"
        case "sign_in_failed":
            return subject, t(key if (key := f"log_failure_{detail}") in t.texts else "log_failure_other")
        case "set_group_makers":
            return _word(t, "groups_makers_", subject), ""
        case "set_server_rule":
            return subject, t("log_no_rule") if detail == "removed" else _word(t, "federation_is_", detail)
        case "set_tag_rule":
            return subject, t("log_no_rule") if detail == "no rule" else _word(t, "tag_rule_", detail)
        case "download_evidence" | "end_hold" | "import_hashes" | "show_case" | "undo_decision":
            return subject, ""
    return subject, detail


def _word(t: Words, prefix: str, code: str) -> str:
    """A later version may have written a code that has no text here."""
    key = prefix + code if prefix + code in t.texts else prefix + code.replace("-", "_")
    return t(key) if code and key in t.texts else code.replace("_", " ")


def _without_ids(text: str) -> str:
    return " ".join(_ID.sub("", text).split())


def _counted(t: Words, text: str) -> str:
    counted = _COUNTED.fullmatch(text)
    return t(_COUNTS[counted[2]], count=int(counted[1])) if counted else text
