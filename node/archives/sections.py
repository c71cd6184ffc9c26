"""Everything that is stored about a person besides profile and posts: one function for each section of an
archive; pure.

A feature that stores rows about people adds a function here and names its tables. A test fails if a table is
neither in a section nor in EXCLUDED, with the reason.

    @section("blocks", BLOCKS)
    def blocks(rows: Reader, user: int) -> Iterator[Any]:
        for key, block in BLOCKS.scan(rows, user):
            yield {"username": _name(rows, key.other), "since": rfc3339(block.since_ms)}

A section is for answers to requests for a person's data; with `own`, also for the archives that people make
themselves. It never contains the names of people who reported something, or secrets. Of other people, it
shows only what the API shows to the person.
"""

from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple

import msgspec

from cluster.partition.commands import Refused
from node.archives.documents import archived_medium, usernames
from node.social import (
    api_keys,
    archives,
    audit,
    cases,
    decisions,
    followed_tags,
    guest_links,
    held_texts,
    imported_accounts,
    invitations,
    mail_addresses,
    notification_settings,
    preferences,
    push_subscriptions,
    reading,
    records,
    removals,
    saved_posts,
    second_factors,
    session_details,
    site_texts,
    stored_notifications,
    story_rows,
    waiting_accounts,
    webhooks,
)
from node.social import conversation_rows as conversations
from node.social import reports as made_reports
from node.social import resumable_uploads as uploads
from node.social.audiences import NAMES
from node.social.booking import rows as booking
from node.social.booking.listings import has_ticket
from node.social.conversation_lists import find_conversation, has_kept, is_hidden, name_of
from node.social.keys import (
    SITE_PARTITION,
    CommentKey,
    CountsKey,
    CredentialKey,
    HeldCommentKey,
    MediaKey,
    UserKey,
)
from node.social.notifications import OF_OTHERS, EventList, is_shown
from node.social.people import rfc3339
from node.social.post_choices import ALL_RIGHTS_RESERVED
from node.social.post_pages import visible_users
from node.social.topics import offsets
from node.social.topics import rows as topics
from node.social.visibility import NOBODY, account_access, find_post, listed
from storage.ids import time_of
from storage.rows import Reader, Table

Collect = Callable[[Reader, int], Iterator[Any]]


class Section(NamedTuple):
    name: str  # of the file, without `.json`
    collect: Collect  # yields what JSON can hold; runs in a thread
    is_own: bool


SECTIONS: Final[list[Section]] = []
EXPORTED: Final[list[Table[Any, Any]]] = []


def section(name: str, *tables: Table[Any, Any], own: bool = False) -> Callable[[Collect], Collect]:
    """Add a section with the rows of these tables."""

    def register(collect: Collect) -> Collect:
        SECTIONS.append(Section(name, collect, own))
        EXPORTED.extend(tables)
        return collect

    return register


def link(post: int) -> str:
    """The address of a post, on the site that made the archive."""
    return f"/p/{post}"


def _name(rows: Reader, user: int) -> str:
    return usernames(rows, {user}).get(user, "")


def _is_visible(rows: Reader, other: int, user: int) -> bool:
    return account_access(rows, other, user).account


def _is_listed(rows: Reader, other: int, user: int) -> bool:
    """Return whether lists of followers show the other account to the user."""
    account = records.USERS.get(rows, UserKey(other))
    return (
        account is not None and _is_visible(rows, other, user) and bool(listed(rows, {other: account}, user))
    )


# --- what people also find in their own archives -------------------------------------------------------
@section("following", records.FOLLOWING, records.FOLLOWING_LIST, records.FOLLOWING_PACKS, own=True)
def following(rows: Reader, user: int) -> Iterator[Any]:
    for key, edge in records.FOLLOWING.scan(rows, user):
        state = "following" if edge.granted else "requested"
        if _is_visible(rows, key.author, user):
            yield {"username": _name(rows, key.author), "state": state, "since": rfc3339(edge.since_ms)}


@section("saved", saved_posts.SAVED, saved_posts.SAVED_LIST, saved_posts.COLLECTIONS, own=True)
def saved(rows: Reader, user: int) -> Iterator[Any]:
    names = {one.id: one.name for one in saved_posts.read(rows, user).collections}
    for key, one in saved_posts.SAVED.scan(rows, user):
        collection = names.get(one.collection)
        yield {"post": link(key.post), "saved_at": rfc3339(time_of(one.place)), "collection": collection}


@section("hashtags", followed_tags.FOLLOWED_TAGS, own=True)
def hashtags(rows: Reader, user: int) -> Iterator[Any]:
    for key, followed in followed_tags.FOLLOWED_TAGS.scan(rows, user):
        yield {"hashtag": key.tag, "since": rfc3339(followed.since_ms)}


@section("followers", records.FOLLOWERS, records.FOLLOWER_LIST, own=True)
def followers(rows: Reader, user: int) -> Iterator[Any]:
    for key, edge in records.FOLLOWERS.scan(rows, user):
        if _is_listed(rows, key.viewer, user):
            yield {"username": _name(rows, key.viewer), "since": rfc3339(edge.since_ms)}


@section("follow_requests", records.FOLLOW_REQUESTS, records.FOLLOW_REQUEST_LIST, own=True)
def follow_requests(rows: Reader, user: int) -> Iterator[Any]:
    for key, edge in records.FOLLOW_REQUESTS.scan(rows, user):
        if _is_listed(rows, key.viewer, user):
            yield {"username": _name(rows, key.viewer), "since": rfc3339(edge.since_ms)}


@section("blocks", records.BLOCKS, records.BLOCK_LIST, own=True)
def blocks(rows: Reader, user: int) -> Iterator[Any]:
    """Only those that the person made: who blocks them is a fact about others."""
    for key, block in records.BLOCKS.scan(rows, user):
        if block.by_user and _is_visible(rows, key.other, NOBODY):
            yield {"username": _name(rows, key.other), "since": rfc3339(block.since_ms)}


@section("close_friends", records.CLOSE_FRIENDS, own=True)
def close_friends(rows: Reader, user: int) -> Iterator[Any]:
    for key, edge in records.CLOSE_FRIENDS.scan(rows, user):
        if _is_visible(rows, key.viewer, user):
            yield {"username": _name(rows, key.viewer), "since": rfc3339(edge.since_ms)}


@section("muted", records.MUTES, own=True)
def muted(rows: Reader, user: int) -> Iterator[Any]:
    for key, edge in records.MUTES.scan(rows, user):
        if _is_visible(rows, key.other, user):
            yield {"username": _name(rows, key.other), "since": rfc3339(edge.since_ms)}


@section("likes", records.LIKES_GIVEN, own=True)
def likes(rows: Reader, user: int) -> Iterator[Any]:
    for key, like in records.LIKES_GIVEN.scan(rows, user):
        yield {"post": link(key.post), "by": _author_of(rows, key.post, user), "at": rfc3339(like.since_ms)}


@section("comments", records.COMMENTS_MADE, records.HELD_COMMENTS, own=True)
def comments(rows: Reader, user: int) -> Iterator[Any]:
    """The comments that the person wrote, wherever they are."""
    for key, of in records.COMMENTS_MADE.scan(rows, user):
        comment = records.COMMENTS.get(rows, CommentKey(of.post, key.comment))
        if comment is None:
            held = records.HELD_COMMENTS.get(rows, HeldCommentKey(of.post, key.comment))
            comment = held.comment if held else None
        if comment is not None:
            at = rfc3339(comment.created_ms)
            yield {
                "post": link(of.post),
                "by": _author_of(rows, of.post, user),
                "text": comment.text,
                "at": at,
            }


def _author_of(rows: Reader, post_id: int, user: int) -> str:
    post = find_post(rows, post_id, user)
    return _name(rows, post.author) if post else ""


@section(
    "messages",
    conversations.CONVERSATIONS,
    conversations.MESSAGES_SENT,
    conversations.MEMBERSHIPS,
    own=True,
)
def messages(rows: Reader, user: int) -> Iterator[Any]:
    """The messages that the person sees, the newest first in each conversation. Of conversations that they
    have left, or that a block hides, only their own messages."""
    for key, _ in conversations.MEMBERSHIPS.scan(rows, user):
        try:
            shown = find_conversation(rows, key.conversation, user)
        except Refused:
            shown = None
        title = name_of(rows, shown) if shown else ""
        others = [one.user for one in shown.conversation.members if one.user != user] if shown else []
        with_names = sorted(_name(rows, other) for other in others if not is_hidden(rows, user, other))
        for message_key, one in conversations.MESSAGES_SENT.scan(rows, key.conversation):
            is_own = one.sender == user
            if not is_own and (shown is None or not shown.shows(one) or is_hidden(rows, user, one.sender)):
                continue
            if not has_kept(rows, user, message_key, one):
                continue
            yield {
                "conversation": title,
                "with": with_names,
                "by": _name(rows, one.sender),
                "text": one.text,
                "photos": _files_of(rows, user, one.photos) if is_own else [],
                "post": link(one.attachment.id) if one.attachment and one.attachment.kind == "post" else None,
                "at": rfc3339(time_of(message_key.message)),
            }


def _files_of(rows: Reader, user: int, photos: tuple[int, ...]) -> list[str]:
    """The paths of the person's own photos in the archive."""
    found = records.MEDIA.get_many(rows, [MediaKey(user, photo) for photo in photos])
    files = (archived_medium(key.media, medium, "", []).file for key, medium in found.items())
    return [file for file in files if file]


@section("message_settings", conversations.MESSAGING, own=True)
def message_settings(rows: Reader, user: int) -> Iterator[Any]:
    yield {"read_receipts": not conversations.messaging_of(rows, user).hides_receipts}


@section("reading", reading.READING, own=True)
def feed_order(rows: Reader, user: int) -> Iterator[Any]:
    """Explore stores the posts that it has shown as marks, which name nothing."""
    yield {"feed_order": "ranked" if reading.read(rows, user).is_ranked else "newest"}


@section("settings", preferences.PREFERENCES, own=True)
def settings(rows: Reader, user: int) -> Iterator[Any]:
    usual = preferences.read(rows, user)
    yield {
        "license": usual.license or ALL_RIGHTS_RESERVED,
        "show_facts": usual.shows,
        "original_download": usual.offers_original,
        "audience": NAMES[usual.audience],
    }


@section("notification_settings", notification_settings.NOTIFICATION_SETTINGS, own=True)
def settings_of_notifications(rows: Reader, user: int) -> Iterator[Any]:
    chosen = notification_settings.read(rows, user)
    people = usernames(rows, {other for other in chosen.people_off if _is_visible(rows, other, user)})
    yield {**msgspec.to_builtins(chosen), "people_off": sorted(people.values())}


@section("guest_links", guest_links.GUEST_LINKS, own=True)
def links_for_guests(rows: Reader, user: int) -> Iterator[Any]:
    for _, one in guest_links.links_of(rows, user):
        yield {
            "post": link(one.post) if one.post else None,
            "password": bool(one.password_hash),
            "may_add": one.may_add,
            "may_download": one.may_download,
            "made_at": rfc3339(one.made_ms),
            "expires_at": rfc3339(one.expires_ms) if one.expires_ms else None,
        }


@section("highlights", story_rows.HIGHLIGHTS, own=True)
def highlights(rows: Reader, user: int) -> Iterator[Any]:
    for _, one in story_rows.highlights_of(rows, user):
        yield {"title": one.title, "stories": [str(story) for story in one.stories]}


@section("removed", removals.REMOVALS, own=True)
def removed(rows: Reader, user: int) -> Iterator[Any]:
    """Posts and comments that moderators removed, with the reasons."""
    for _, one in removals.REMOVALS.scan(rows, user):
        yield {"kind": one.kind, "text": one.text, "reason": one.reason, "at": rfc3339(one.at_ms)}


@section("decisions", decisions.NOTICES, own=True)
def decisions_about(rows: Reader, user: int) -> Iterator[Any]:
    """Decisions of moderators about the person, without the moderators' names."""
    for _, one in decisions.NOTICES.scan(rows, user):
        yield {
            "actions": one.actions,
            "reason": one.reason,
            "texts": [item.text for item in one.items if item.text],
            "at": rfc3339(one.at_ms),
            "appeal": one.appeal,
            "answer": one.answer,
            "undone_at": rfc3339(one.undone_ms) if one.undone_ms else None,
        }


@section("reports_made", made_reports.REPORTS, made_reports.ANSWERS, own=True)
def reports_made(rows: Reader, user: int) -> Iterator[Any]:
    for key, one in made_reports.REPORTS.scan(rows, user):
        answer = one.answer or "open"
        subject = {"kind": one.kind, "subject": str(key.subject), "category": one.category}
        yield {**subject, "answer": answer, "at": rfc3339(one.at_ms)}


@section(
    "notifications", stored_notifications.STORED_NOTIFICATIONS, stored_notifications.READ_STATES, own=True
)
def notifications(rows: Reader, user: int) -> Iterator[Any]:
    """Without likes, comments and follows, which other sections contain."""
    stored = EventList("mention", stored_notifications.STORED_NOTIFICATIONS, user)
    for key, one in stored_notifications.STORED_NOTIFICATIONS.scan(rows, user):
        event = stored.read(rows, key.notification)
        if event.kind in OF_OTHERS and not visible_users(rows, user, {event.user}):
            continue
        if is_shown(rows, user, event) is None:
            continue
        by = _name(rows, one.by) if _is_visible(rows, one.by, user) else ""
        post = link(one.post) if one.post else None
        yield {"type": one.kind, "by": by, "post": post, "at": rfc3339(time_of(key.notification))}


@section("topics", topics.TOPICS, topics.OWN_TOPICS, own=True)
def own_topics(rows: Reader, user: int) -> Iterator[Any]:
    for key, _ in topics.OWN_TOPICS.scan(rows, user):
        topic = topics.TOPICS.get(rows, topics.TopicKey(key.topic))
        if topic is not None:
            yield {
                "name": topic.name,
                "description": topic.description,
                "created_at": rfc3339(topic.created_ms),
            }


@section("consumer_groups", offsets.GROUPS, offsets.GROUP_NAMES, own=True)
def own_groups(rows: Reader, user: int) -> Iterator[Any]:
    """Groups of programs that read topics with this account."""
    for _, group_id in offsets.GROUP_NAMES.scan(rows, user):
        group = offsets.GROUPS.get(rows, offsets.GroupKey(group_id))
        if group is not None:
            yield {"name": group.name, "topic": group.topic_name, "created_at": rfc3339(group.created_ms)}


@section("webhooks", webhooks.WEBHOOKS, own=True)
def webhooks_made(rows: Reader, user: int) -> Iterator[Any]:
    """Without their secrets."""
    for _, one in webhooks.webhooks_of(rows, user):
        yield {
            "url": one.url,
            "topic": one.topic,
            "types": one.types,
            "keys": one.keys,
            "description": one.description,
            "made_at": rfc3339(one.made_ms),
        }


@section("held_profile", held_texts.HELD_PROFILES)
def held_profile(rows: Reader, user: int) -> Iterator[Any]:
    """Texts of the profile that a moderator has not read yet."""
    held = held_texts.HELD_PROFILES.get(rows, held_texts.HeldProfileKey(user))
    if held is not None:
        yield {"display_name": held.display_name, "bio": held.bio}


# --- what else is stored -------------------------------------------------------------------------------
@section("account", records.USERS, records.COUNTS, records.CREDENTIALS)
def account(rows: Reader, user: int) -> Iterator[Any]:
    found = records.USERS.get(rows, UserKey(user))
    counts = records.COUNTS.get(rows, CountsKey(user))
    credential = records.CREDENTIALS.get(rows, CredentialKey(user))
    if found is None:
        return
    more = found.more or records.UserMore()
    yield {
        "id": str(user),
        "username": found.username,
        "role": found.role,
        "state": found.state,
        "limited": more.limited,
        "invited_by": _name(rows, more.invited_by) if more.invited_by else "",
        "accepted_terms": more.accepted_terms,
        "created_at": rfc3339(found.created_ms),
        "password_changed_at": rfc3339(credential.changed_ms) if credential else None,
        "original_bytes": counts.uploads if counts else 0,
    }


@section("mail_address", mail_addresses.MAIL_ADDRESSES, own=True)
def mail_address(rows: Reader, user: int) -> Iterator[Any]:
    found = mail_addresses.read(rows, user)
    for address, is_confirmed in ((found.confirmed, True), (found.wanted, False)):
        if address is not None:
            yield {"address": address.text, "confirmed": is_confirmed}


@section("sign_in", second_factors.FACTORS, second_factors.PASSKEYS)
def sign_in(rows: Reader, user: int) -> Iterator[Any]:
    """Without secrets and keys."""
    factors = second_factors.read(rows, user)
    yield {
        "authenticator_app": bool(factors.app),
        "recovery_codes": len(factors.codes),
        "passkeys": [
            {"name": one.name, "added_at": rfc3339(one.made_ms)}
            for one in second_factors.passkeys(rows, user).values()
        ],
    }


@section("sessions", records.SESSIONS, records.KNOWN_ADDRESSES, session_details.SESSION_DETAILS)
def sessions(rows: Reader, user: int) -> Iterator[Any]:
    """Without tokens. Of the addresses from which somebody signed in, only keyed digests are stored."""
    for key, one in records.SESSIONS.scan(rows, user):
        yield {
            "id": str(key.session),
            "device": session_details.read(rows, user, key.session).device,
            "opened_at": rfc3339(one.opened_ms),
            "last_used_at": rfc3339(one.rotated_ms),
            "expires_at": rfc3339(one.expires_ms),
        }


@section("api_keys", api_keys.API_KEYS, own=True)
def keys_of_programs(rows: Reader, user: int) -> Iterator[Any]:
    for one in api_keys.keys_of(rows, user).values():
        yield {"name": one.name, "scope": one.scope, "created_at": rfc3339(one.made_ms)}


@section("log", audit.AUDIT)
def log(rows: Reader, user: int) -> Iterator[Any]:
    """What the person did, and what was done to the account. Addresses only of the person's own actions."""
    name = _name(rows, user).lower()
    for stream, number in audit.STREAMS.items():
        for _, entry in audit.AUDIT.scan(rows, SITE_PARTITION, number):
            is_own = entry.actor == user or (stream != "admin" and entry.subject.lower() == name)
            if is_own or name in entry.subject.lower().split():
                yield {
                    "event": entry.event,
                    "at": rfc3339(entry.at_ms),
                    "subject": entry.subject,
                    "detail": entry.detail,
                    "address": entry.address if is_own else "",
                    "count": entry.count,
                }


@section("push_messages", push_subscriptions.PUSH_SUBSCRIPTIONS)
def push_messages(rows: Reader, user: int) -> Iterator[Any]:
    """Devices that get push messages, without their keys."""
    for key, one in push_subscriptions.subscriptions_of(rows, user):
        yield {"session": str(key.session), "address": one.endpoint, "since": rfc3339(one.made_ms)}


@section("uploads", uploads.RESUMABLE, uploads.UPLOAD_PARTS, uploads.UNFINISHED_UPLOADS)
def unfinished_uploads(rows: Reader, user: int) -> Iterator[Any]:
    for _, one in uploads.RESUMABLE.scan(rows, user):
        yield {"size": one.size, "stored": one.offset, "begun_at": rfc3339(one.created_ms)}


@section(
    "invitations", invitations.SIGN_UP_INVITATIONS, invitations.INVITATION_USES, invitations.OWN_INVITATIONS
)
def invitations_made(rows: Reader, user: int) -> Iterator[Any]:
    of_site = [(id, one) for id, one in invitations.list_all(rows) if one.by == user]
    for id, one in (*invitations.made_by(rows, user), *of_site):
        yield {"note": one.note, "uses": one.uses, "used": one.used, "made_at": rfc3339(time_of(id))}


@section("accepted_texts", site_texts.ACCEPTANCES)
def accepted_texts(rows: Reader, user: int) -> Iterator[Any]:
    """The versions of the site's texts that the person accepted."""
    for number, at_ms in site_texts.acceptances(rows, user):
        yield {"version": number, "accepted_at": rfc3339(at_ms)}


@section("application", records.WAITING, imported_accounts.IMPORTED)
def application(rows: Reader, user: int) -> Iterator[Any]:
    """The answer of somebody who waits for approval, and the group in an imported list."""
    waiting, imported = waiting_accounts.find(rows, user), imported_accounts.find(rows, user)
    if waiting is not None:
        yield {"answer": waiting.answer, "email": waiting.email, "reason": waiting.reason}
    if imported is not None:
        yield {"group": imported.group}


@section("media", records.MEDIA)
def media(rows: Reader, user: int) -> Iterator[Any]:
    """All photos and videos, also those that no post shows, with what their cameras wrote."""
    for key, one in records.MEDIA.scan(rows, user):
        facts = one.more.facts if one.more else None
        yield {
            "id": str(key.media),
            "type": one.type,
            "size": one.size,
            "state": one.state,
            "alt": one.alt,
            "uploaded_at": rfc3339(one.created_ms),
            "posts": [link(post) for post in one.posts],
            "facts": msgspec.to_builtins(facts) if facts else {},
        }


@section("archives", archives.ARCHIVES)
def archives_made(rows: Reader, user: int) -> Iterator[Any]:
    for _, one in archives.ARCHIVES.scan(rows, user):
        yield {"state": one.state, "requested_at": rfc3339(one.created_ms), "size": one.size}


@section("reports", cases.CASES, cases.CASE_ITEMS, cases.CASE_REPORTS)
def reports(rows: Reader, user: int) -> Iterator[Any]:
    """Reports about the person, and those that the person made. Nobody else is named, and what others wrote
    is left out, because it could reveal them."""
    about = cases.case_of(rows, user)
    for place, _ in cases.QUEUE.scan(rows, SITE_PARTITION):
        for by in (user, None):
            if by is None and place.case != about:
                continue
            scan = cases.CASE_REPORTS.scan(rows, place.case, *([] if by is None else [by]))
            for key, report in scan:
                if by is None and key.by == user:
                    continue
                yield {
                    "direction": "about you" if by is None else "by you",
                    "source": cases.SOURCE_NAMES.get(key.source, cases.REPORT),
                    "category": report.category,
                    "subject": str(key.item),
                    "text": "" if by is None else report.text,
                    "at": rfc3339(report.at_ms),
                }


@section("events", booking.BOOKING_EVENTS, booking.OWN_EVENTS, own=True)
def events(rows: Reader, user: int) -> Iterator[Any]:
    """The events that the person organises."""
    for key, _ in booking.OWN_EVENTS.scan(rows, user):
        event = booking.BOOKING_EVENTS.get(rows, booking.EventKey(key.event))
        if event is not None:
            terms = event.terms
            times = {"starts_at": rfc3339(terms.starts_ms), "made_at": rfc3339(event.made_ms)}
            yield {"title": terms.title, "text": terms.text, "place": terms.place, **times}


@section("bookings", booking.BOOKED_EVENTS, booking.ATTENDEES, booking.BOOKINGS, own=True)
def bookings(rows: Reader, user: int) -> Iterator[Any]:
    """What the person has booked at events, or waits for."""
    for key, _ in booking.BOOKED_EVENTS.scan(rows, user):
        event = booking.BOOKING_EVENTS.get(rows, booking.EventKey(key.event))
        attendee = booking.ATTENDEES.get(rows, booking.AttendeeKey(key.event, user))
        if event is None or attendee is None:
            continue
        if booking.may_book(rows, event, user) or has_ticket(rows, key.event, event, user):
            yield {
                "event": event.terms.title,
                "organiser": _name(rows, event.organiser),
                "seats": attendee.seats,
                "waiting_for": attendee.line[0] if attendee.line else attendee.entered,
            }


# --- tables without a section, and why -----------------------------------------------------------------
_POSTS: Final = "an index of posts, which are in the archive"
_FILES: Final = "about files, which are in the archive"
_JOBS: Final = "work on photos and videos that is under way"
_SITE: Final = "belongs to the site or a partition, not to a person"
_HOLDS: Final = "kept for an investigation, which telling could endanger"
_EVENTS: Final = "about events and bookings, which are in the archive"
_CASES: Final = "an index of cases, whose reports are in the archive"
EXCLUDED: Final[dict[str, str]] = {  # by the name of the table
    **dict.fromkeys(("NAMES", "RESTING_NAMES", "DIRECTORY"), "an index of usernames"),
    **dict.fromkeys(("POSTS", "COMMENTS", "COMMENT_POSTS", "GUEST_PHOTOS"), "in the documents of the posts"),
    **dict.fromkeys(("LIKES", "LIKE_LIST"), "the likes of others; their number is in the archive"),
    **dict.fromkeys(("TIMELINE_HEADS", "TIMELINES", "GRIDS", "GRID_STARTS", "DRAFTS", "SCHEDULED"), _POSTS),
    **dict.fromkeys(("UNFINISHED", "IMPORTS"), _POSTS),
    **dict.fromkeys(("JOBS", "JOBS_DUE", "WAITING_MEDIA", "FAILED_JOBS", "ENCODINGS"), _JOBS),
    **dict.fromkeys(("FAILED_ENCODINGS", "VIDEO_PIECES", "REMAKES", "UPLOAD_EXPIRIES"), _JOBS),
    **dict.fromkeys(("RESUMABLE_EXPIRIES", "CHECKSUMS", "ARCHIVE_NEWS", "ARCHIVES_DUE"), _JOBS),
    **dict.fromkeys(("BLOBS", "BLOB_REFERENCES", "RESERVATIONS", "UNCONFIRMED_REFERENCES"), _FILES),
    **dict.fromkeys(("IDLE_BLOBS", "PART_LISTS", "SPACE_CLAIMS"), _FILES),
    **dict.fromkeys(("AUDIT_HEADS", "CASE_COUNTS", "SITE_TEXTS", "LOGOS", "PUSH_KEYS", "TAG_RULES"), _SITE),
    "GENERATIONS": _SITE,
    **dict.fromkeys(("HASH_LISTS", "HASH_CHUNKS", "FORBIDDEN_WORDS", "FLOODS"), _SITE),
    **dict.fromkeys(("WAITING_UNTIL", "RECENT_SIGN_UPS"), "an index of accounts"),
    **dict.fromkeys(("LOGGED", "REMOVED_DUE"), "an index of decisions, which are in the archive"),
    **dict.fromkeys(("STORIES", "STORY_HEADS", "STORY_ENDS"), _POSTS),
    **dict.fromkeys(
        ("STORY_VIEWS", "STORY_VIEWERS", "STORY_COUNTS"), "who has seen a story; deleted with it"
    ),
    "TO_CLASSIFY": _JOBS,
    **dict.fromkeys(("SALES", "SEAT_PLANS", "UPCOMING_EVENTS", "DRAWS_DUE", "BOOKINGS_DUE"), _EVENTS),
    **dict.fromkeys(("REQUEST_BATCHES", "ROUNDS", "WAITING_LIST", "DRAWN_ENTRIES"), _EVENTS),
    **dict.fromkeys(("TOPIC_NAMES", "DUE_LOGS"), "an index of topics"),
    "KAFKA_LISTENERS": _SITE,
    **dict.fromkeys(("KAFKA_GROUPS", "KAFKA_MEMBERS"), "programs that read a topic at present"),
    **dict.fromkeys(("LOGS", "BATCHES", "SEGMENTS", "PRODUCERS"), "what programs wrote, without its writer"),
    **dict.fromkeys(("TOPIC_FILES", "TOPIC_FILE_AGES"), "what programs wrote, without its writer"),
    **dict.fromkeys(("TOPIC_FILE_TOTALS", "DUE_TOPIC_FILES"), "an index of these files"),
    **dict.fromkeys(("TOPIC_GROUPS", "GROUPS_DUE"), "an index of consumer groups"),
    **dict.fromkeys(("OFFSETS", "MEMBERSHIPS", "LEASES"), "how far programs have read"),
    **dict.fromkeys(("QUEUES", "UNFINISHED_RECORDS", "RETURNED"), "how far programs have read"),
    **dict.fromkeys(("WEBHOOK_STATES", "WEBHOOK_RESULTS", "UNDELIVERED"), "how far webhooks are"),
    **dict.fromkeys(("HIDDEN_MESSAGES", "FORMER_MEMBERS"), "which messages somebody deleted for themselves"),
    "GROUP_NAMES_CHOSEN": "names of groups, which are in the archive with their messages",
    "REPORTED_MESSAGES": _CASES,
    **dict.fromkeys(("LINKED_POSTS", "LINKED_OWNERS"), "posts that are being imported, and the results"),
    "MARKS": "which pictures are on a list; telling would help to get around it",
    "ALLOWANCES": "how much a new account did in the last day",
    **dict.fromkeys(("MAILS", "MAILS_DUE", "FAILED_MAILS", "RECOVERIES"), "mails and links that end soon"),
    "ADDRESS_OWNERS": "an index of mail addresses",
    "MUTED_BY": "who muted the person is a fact about others",
    **dict.fromkeys(
        ("POST_MENTIONS", "COMMENT_LINKS", "REPLIES"), "an index of texts, which are in the archive"
    ),
    **dict.fromkeys(("QUEUE", "ACCUSED", "CASE_MEMBERS"), _CASES),
    **dict.fromkeys(("HOLDS", "HELD", "KEPT", "KEPT_FILES", "HOLD_USES"), _HOLDS),
    **dict.fromkeys(("KEPT_REPORTS", "KEPT_ENTRIES"), _HOLDS),
    "REPORTERS": "how often moderators agreed with a person's reports; telling would help to abuse them",
}
