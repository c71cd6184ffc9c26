"""Entries: members enter, replace and withdraw them, and organisers decide about them."""

from collections.abc import Callable, Iterator
from typing import Any, Final, Literal

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.contests.access import ContestAccess, require_contest
from node.features.contests.award_commands import unlist_award
from node.features.contests.photo_commands import (
    EntryPhotoKept,
    EntryPhotoReleased,
    EntryPhotoReplaced,
    PhotoEntered,
)
from node.features.contests.refusals import check_range, refusal
from node.features.contests.rows import (
    CONTEST_ENTRIES,
    CONTESTS,
    ENTRANTS,
    ENTRIES_EACH_MAX,
    ENTRIES_MAX,
    JUDGE_COMMENTS,
    NOTE_MAX,
    PARTICIPANTS,
    PLACINGS,
    RUNNING_ORDERS,
    TITLE_MAX,
    Award,
    ContestEntry,
    ContestEntryKey,
    ContestKey,
    EntrantKey,
    EntryPhoto,
    EntryStatus,
    JudgeCommentsKey,
    Participant,
    ParticipantKey,
    RunningOrderKey,
    all_entries,
    class_names,
    contests_of,
    own_entries,
    own_entry_ids,
    published_placings,
    running_order,
)
from node.features.contests.season_commands import class_named, note_participant, use_class
from node.social.entry_photos import EntryPhotoGone, EntryTexts
from node.social.feature_levels import Level
from node.social.media import check_text
from node.social.published_texts import PublishedProse, Unreviewed
from node.social.state_machine import encode
from node.social.stored_notifications import notify
from storage.ids import partition_of
from storage.rows import Reader


class EntryFields(msgspec.Struct, frozen=True, omit_defaults=True):
    """None leaves a field unchanged."""

    title: PublishedProse | None = None
    folded_title: str = ""  # folding depends on Python's version
    description: PublishedProse | None = None
    class_name: str | None = None
    is_public: bool | None = None
    priority: int | None = None  # the position among the author's entries, from 1


class PutEntry(msgspec.Struct, array_like=True, frozen=True, tag=2930):
    """Adds or changes an entry until the deadline, and returns its id. Refused as by `check_entry`."""

    author: int
    contest: int
    entry: int  # 0: a new one
    fields: EntryFields
    photo: EntryPhoto | None = None


class SetEntryConsent(msgspec.Struct, array_like=True, frozen=True, tag=2931):
    """Works at any time, also for an author who no longer sees the contest. Refused `not_found`."""

    author: int
    contest: int
    entry: int
    is_public: bool


class WithdrawEntry(msgspec.Struct, array_like=True, frozen=True, tag=2932):
    """Deletes an entry with its photo and its result, at any time. Refused `not_found`."""

    author: int
    contest: int
    entry: int


class DecideEntry(msgspec.Struct, array_like=True, frozen=True, tag=2933):
    """None leaves a field unchanged. Refused `not_found`, `forbidden`, `invalid_field`."""

    organiser: int
    contest: int
    entry: int
    status: EntryStatus | None = None
    reason: Unreviewed = ""
    award: Award | Literal["by_score"] | None = None
    class_name: str | None = None


class KeepPriorities(msgspec.Struct, array_like=True, frozen=True, tag=2934):
    """Keeps so many entries of each member, and drops the others. Refused `not_found`, `forbidden`,
    `invalid_field`, `conflict`."""

    organiser: int
    contest: int
    entries_each: int


def require_own_entry(rows: Reader, contest_id: int, entry_id: int, author: int) -> ContestEntry:
    """Raises Refused `not_found`."""
    entry = CONTEST_ENTRIES.get(rows, ContestEntryKey(contest_id, entry_id))
    if entry is None or entry.author != author or not CONTESTS.has(rows, ContestKey(contest_id)):
        raise Refused("not_found", f"you have no entry {entry_id}")
    return entry


def require_room(rows: Reader, contest_id: int, author: int, entry_id: int, now_ms: int) -> ContestAccess:
    """Return a contest in which the author can add an entry, or change the given one. Raises Refused
    `not_found`, `conflict`."""
    access = require_contest(rows, contest_id, author)
    if entry_id:
        require_own_entry(rows, contest_id, entry_id, author)
    if access.contest.state != "open" or now_ms >= access.contest.terms.deadline_ms:
        raise refusal("closed")
    if not entry_id and len(own_entry_ids(rows, contest_id, author)) >= access.contest.terms.entry_limit:
        raise refusal("limit")
    if not entry_id and len(running_order(rows, contest_id)) >= ENTRIES_MAX:
        raise refusal("full")
    return access


def check_entry(rows: Reader, command: PutEntry, now_ms: int) -> tuple[ContestAccess, str]:
    """Return the contest, and the name of the entry's class. Actions call this before they store a photo.
    Raises Refused `not_found`, `invalid_field`, `conflict`."""
    access, fields = (
        require_room(rows, command.contest, command.author, command.entry, now_ms),
        command.fields,
    )
    if fields.title is not None or not command.entry:
        check_range("characters of title", len(fields.title or ""), 1, TITLE_MAX)
    check_text("description", fields.description or "", NOTE_MAX)
    for rival in _rivals(rows, access, command.entry):
        is_same_photo = command.photo is not None and command.photo.original == rival.photo.original
        if is_same_photo or (fields.folded_title and fields.folded_title == rival.folded_title):
            raise refusal("repeated")
    return access, _chosen_class(rows, access, command)


def _rivals(rows: Reader, access: ContestAccess, entry_id: int) -> Iterator[ContestEntry]:
    """Yield the author's entries that must not be entered again. Those of others are never compared, because
    a refusal would reveal them."""
    yield from (entry for key, entry in own_entries(rows, access.id, access.user).items() if key != entry_id)
    rule = access.season.terms.reentry
    for contest_id, contest in contests_of(rows, access.season).items() if rule != "freely" else ():
        entries = own_entries(rows, contest_id, access.user) if contest_id != access.id else {}
        if entries and rule == "unless_awarded" and contest.state == "published":
            awarded = {line.entry for line in published_placings(rows, contest_id) if line.award != "none"}
            entries = {key: entry for key, entry in entries.items() if key in awarded}
        yield from (entry for entry in entries.values() if entry.status == "entered")


def _chosen_class(rows: Reader, access: ContestAccess, command: PutEntry) -> str:
    names, chosen = class_names(access.season), command.fields.class_name
    before = CONTEST_ENTRIES.get(rows, ContestEntryKey(access.id, command.entry))
    member = PARTICIPANTS.get(rows, ParticipantKey(access.contest.season, access.user)) or Participant()
    usual_id = before.class_id if before else member.class_id
    usual = names.get(usual_id, "") if usual_id is not None else ""
    if member.is_assigned and chosen and chosen != usual:
        raise refusal("class")
    only = access.season.classes[0].name if len(names) == 1 else ""
    return class_named(access.season, chosen or usual or only).name


def put_entry(apply: Apply, command: PutEntry) -> int:
    access, class_name = check_entry(apply, command, apply.now)
    author, season_id, photo = command.author, access.contest.season, command.photo
    class_id = use_class(apply, season_id, access.season, class_name)
    if not note_participant(apply, season_id, author).is_assigned:
        PARTICIPANTS.put(apply, ParticipantKey(season_id, author), Participant(class_id))
    if entry_id := command.entry:
        entry = require_own_entry(apply, access.id, entry_id, author)
        if photo is not None and photo.post != entry.photo.post:
            if apply.level >= Level.VERSION_1_4:
                apply.send(partition_of(author), encode(EntryPhotoReplaced(entry.photo.post)))
            else:
                release_photo(apply, entry, deletes=True)
            if photo.original != entry.photo.original:
                entry = replace(entry, status="entered", reason="", award=None)
            entry = replace(entry, photo=photo)
    elif photo is not None:
        entry_id, entry = _add_to_order(apply, access.id), ContestEntry(author, photo, "", "", class_id)
    else:
        raise Refused("invalid_field", "photo: a new entry needs one")
    if photo is not None:
        apply.send(partition_of(author), encode(PhotoEntered(access.id, author, photo.post)))
    entry = _with_fields(replace(entry, class_id=class_id), command.fields)
    CONTEST_ENTRIES.put(apply, ContestEntryKey(access.id, entry_id), entry)
    if (priority := command.fields.priority) or not command.entry:
        entry_ids = [other for other in own_entry_ids(apply, access.id, author) if other != entry_id]
        entry_ids.insert(min(max(priority or ENTRIES_EACH_MAX, 1), ENTRIES_EACH_MAX) - 1, entry_id)
        ENTRANTS.put(apply, EntrantKey(access.id, author), tuple(entry_ids))
    return entry_id


def _add_to_order(apply: Apply, contest_id: int) -> int:
    order, entry_id = running_order(apply, contest_id), 0
    while not entry_id or entry_id in order:
        entry_id = int.from_bytes(apply.random(8), "big") >> 1
    RUNNING_ORDERS.put(apply, RunningOrderKey(contest_id), (*order, entry_id))
    return entry_id


def _with_fields(entry: ContestEntry, fields: EntryFields) -> ContestEntry:
    if fields.title is not None:
        entry = replace(entry, title=fields.title, folded_title=fields.folded_title)
    if fields.description is not None:
        entry = replace(entry, description=fields.description)
    return entry if fields.is_public is None else replace(entry, is_public=fields.is_public)


def set_entry_consent(apply: Apply, command: SetEntryConsent) -> None:
    entry = require_own_entry(apply, command.contest, command.entry, command.author)
    key = ContestEntryKey(command.contest, command.entry)
    CONTEST_ENTRIES.put(apply, key, replace(entry, is_public=command.is_public))


def withdraw_entry(apply: Apply, command: WithdrawEntry) -> None:
    entry = require_own_entry(apply, command.contest, command.entry, command.author)
    release_photo(apply, entry, deletes=True)
    remove_entry(apply, command.contest, command.entry, command.author)


def entry_photo_gone(apply: Apply, _: int, message: EntryPhotoGone) -> None:
    for entry_id, entry in own_entries(apply, message.contest, message.author).items():
        if entry.photo.post == message.post:
            remove_entry(apply, message.contest, entry_id, message.author)


def release_photo(apply: Apply, entry: ContestEntry, *, deletes: bool) -> None:
    message: EntryPhotoReleased | EntryPhotoKept = EntryPhotoReleased(entry.photo.post, deletes)
    if not deletes and apply.level >= Level.VERSION_1_3:
        message = EntryPhotoKept(entry.photo.post, EntryTexts(entry.title, entry.description))
    apply.send(partition_of(entry.author), encode(message))


def remove_entry(apply: Apply, contest_id: int, entry_id: int, author: int) -> None:
    """Delete an entry's rows. The other entries keep their numbers and their published awards."""
    contest = CONTESTS.get(apply, ContestKey(contest_id))
    if contest is None:  # work is deleting all its rows
        return
    CONTEST_ENTRIES.delete(apply, ContestEntryKey(contest_id, entry_id))
    JUDGE_COMMENTS.delete(apply, JudgeCommentsKey(contest_id, entry_id))
    if others := tuple(other for other in own_entry_ids(apply, contest_id, author) if other != entry_id):
        ENTRANTS.put(apply, EntrantKey(contest_id, author), others)
    else:
        ENTRANTS.delete(apply, EntrantKey(contest_id, author))
    order = [0 if other == entry_id else other for other in running_order(apply, contest_id)]
    RUNNING_ORDERS.put(
        apply, RunningOrderKey(contest_id), tuple(filter(None, order) if contest.state == "open" else order)
    )
    for key, part in list(PLACINGS.scan(apply, contest_id)):
        if (rest := tuple(line for line in part if line.entry != entry_id)) != part:
            PLACINGS.put(apply, key, rest)
            unlist_award(apply, contest_id, entry_id, author)


def decide_entry(apply: Apply, command: DecideEntry) -> None:
    access = require_contest(apply, command.contest, command.organiser, organised=True)
    key = ContestEntryKey(access.id, command.entry)
    entry = CONTEST_ENTRIES.get(apply, key)
    if entry is None:
        raise Refused("not_found", f"there is no entry {command.entry}")
    check_text("reason", command.reason, NOTE_MAX)
    if command.status == "disqualified":
        if not command.reason:
            raise refusal("reason")
        if entry.status != "disqualified":
            text = f"{entry.title}: {command.reason}"
            notify(apply, entry.author, "contest_disqualified", by=0, subject=access.id, text=text)
    if command.status is not None:
        if apply.level >= Level.VERSION_1_3 and access.contest.state == "published":
            entry = replace(entry, awaits_correction=entry.is_listed and command.status != "entered")
        entry = replace(
            entry, status=command.status, reason="" if command.status == "entered" else command.reason
        )
    if command.award is not None:
        entry = replace(entry, award=None if command.award == "by_score" else command.award)
    if command.class_name is not None:
        entry = replace(
            entry, class_id=use_class(apply, access.contest.season, access.season, command.class_name)
        )
    CONTEST_ENTRIES.put(apply, key, entry)


def keep_priorities(apply: Apply, command: KeepPriorities) -> None:
    access = require_contest(apply, command.contest, command.organiser, organised=True)
    check_range("entries_each", command.entries_each, 1, ENTRIES_EACH_MAX)
    if access.contest.state != "judging":
        raise refusal("open" if access.contest.state == "open" else "counted")
    entries = all_entries(apply, access.id)
    for _, entry_ids in list(ENTRANTS.scan(apply, access.id)):
        eligible = [entry_id for entry_id in entry_ids if entries[entry_id].status != "disqualified"]
        for position, entry_id in enumerate(eligible):
            entry = replace(
                entries[entry_id], status="entered" if position < command.entries_each else "dropped"
            )
            if entry != entries[entry_id]:
                CONTEST_ENTRIES.put(apply, ContestEntryKey(access.id, entry_id), replace(entry, reason=""))


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    PutEntry: put_entry,
    SetEntryConsent: set_entry_consent,
    WithdrawEntry: withdraw_entry,
    DecideEntry: decide_entry,
    KeepPriorities: keep_priorities,
}
MESSAGES: Final[dict[type, Callable[..., Any]]] = {EntryPhotoGone: entry_photo_gone}
