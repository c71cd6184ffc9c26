"""Our posts, comments and messages as ActivityStreams documents.

Each method returns None for what must not leave the site. Who may read a restricted note follows from its
`reach`, which the caller checks.
"""

from collections.abc import Iterable
from html import escape
from itertools import chain, islice
from typing import Any, Final, NamedTuple
from urllib.parse import quote

import msgspec

from node.features.accounts import mention_reads
from node.features.federation import policy
from node.features.federation.addresses import PUBLIC
from node.features.federation.media.attachments import Attachments
from node.features.federation.rows import generation, remote_account, remote_object
from node.features.mastodon.attachments import NO_POST
from node.features.posts.comment_mark_rows import NO_MARKS, is_unlisted
from node.features.posts.reposter_rows import reposters_of
from node.features.posts.switch_rows import switches_of
from node.features.posts.warning_rows import split_caption
from node.runtime.node import Node
from node.social import media
from node.social.audiences import COMMENT_AUDIENCES, EVERYONE, FOLLOWERS, audience_of, narrowest
from node.social.conversation_rows import CONVERSATIONS, MESSAGES_SENT, ConversationKey, MessageKey, marks_of
from node.social.feature_levels import Level
from node.social.hashtags import Hashtag, find_hashtags
from node.social.keys import CommentKey, CommentPostKey, FollowerKey, PostKey, UserKey
from node.social.mark_rows import COMMENT_MARKS, CommentMarksKey
from node.social.mentions import COMMENT_LINKS, MENTIONS_MAX, REPLIES, CommentLinksKey, ReplyKey
from node.social.people import rfc3339
from node.social.post_states import is_for_readers
from node.social.publication import is_imported
from node.social.records import COMMENT_POSTS, COMMENTS, POSTS, USERS, User
from node.social.records import FOLLOWERS as FOLLOWER_EDGES
from node.social.text_links import Address, Mention, find_links
from node.social.visibility import (
    NOBODY,
    comment_audience,
    comments_for_members,
    find_post,
    is_kept_for_members,
    is_limited,
    shows_comment,
)
from storage.ids import time_of
from storage.rows import Reader

Json = dict[str, Any]

DIRECT: Final = "direct"  # a reach, besides EVERYONE and FOLLOWERS
EARLIER_MESSAGES_READ: Final = 20
EMBEDDED_REPLIES_MAX: Final = 50  # of a comment; the collection of its post lists all
CONTEXT: Final = [
    "https://www.w3.org/ns/activitystreams",
    "https://w3id.org/security/v1",
    {
        "toot": "http://joinmastodon.org/ns#",
        "schema": "http://schema.org#",
        **{term: f"as:{term}" for term in ("Hashtag", "sensitive", "manuallyApprovesFollowers")},
        **{term: {"@id": f"as:{term}", "@type": "@id"} for term in ("alsoKnownAs", "movedTo")},
        **{term: f"toot:{term}" for term in ("blurhash", "discoverable", "indexable", "suspended")},
        **{term: f"schema:{term}" for term in ("PropertyValue", "value", "exifData", "license")},
        "focalPoint": {"@id": "toot:focalPoint", "@container": "@list"},
        "commentsEnabled": "http://pixelfed.org/ns#commentsEnabled",
    },
]


class Note(NamedTuple):
    json: Json
    author: int
    reach: str  # EVERYONE | FOLLOWERS | DIRECT
    owner: int  # whose followers read it: the author of the post, who may be remote; 0 for a message
    addressed: tuple[int, ...]  # remote accounts that it mentions or answers


class _Text(NamedTuple):
    html: str
    tags: list[Json]
    addressed: tuple[int, ...]


def encoded(document: Json) -> bytes:
    return msgspec.json.encode({"@context": CONTEXT, **document})


class Documents:
    """Renders from one snapshot."""

    def __init__(self, node: Node, rows: Reader) -> None:
        self._node = node
        self._rows = rows
        self.site = node.site.view()
        self.addresses = policy.addresses_of(self.site)
        self._attachments = Attachments(node, self.addresses.base)

    # --- actors ----------------------------------------------------------------------------------------
    def bio(self, user: int, account: User) -> str:
        unlinked = mention_reads.in_description(self._rows, self._node.find_user, user, account.bio)
        return self._text(account.bio, unlinked).html

    def actor_id(self, user: int) -> str:
        """Return the id of a remote or a federating account; empty for all others."""
        if remote := remote_account(self._rows, user):
            return remote.actor
        return self.addresses.actor(user) if policy.federating(self._rows, self.site, user) else ""

    # --- ids of objects, whether or not they still exist -------------------------------------------------
    def post_id(self, post: int) -> str:
        origin = remote_object(self._rows, post)
        return origin.url if origin else self.addresses.post(post, generation(self._rows, post))

    def comment_id(self, comment: int) -> str:
        origin = remote_object(self._rows, comment)
        return origin.url if origin else self.addresses.comment(comment, generation(self._rows, comment))

    # --- notes -----------------------------------------------------------------------------------------
    def post(self, post_id: int) -> Note | None:
        rows = self._rows
        post = POSTS.get(rows, PostKey(post_id))
        reach = policy.reach_of(rows, self.site, post_id, post) if post else None
        if post is None or reach is None:
            return None
        warning, caption = split_caption(rows, post_id, post)
        unlinked = mention_reads.in_caption(rows, self._node.find_user, post_id, post)
        text, url = self._text(caption, unlinked, has_hashtags=bool(post.hashtags)), self.post_id(post_id)
        attached = self._attachments.of_post(post_id, post, is_public=reach == EVERYONE)
        # Only those who may see the post here get it because of a mention.
        addressed = tuple(
            user
            for user in text.addressed
            if find_post(rows, post_id, user)
            and (reach == EVERYONE or user in _followers_among(rows, post.author, text.addressed))
        )
        published_ms = post.created_ms if is_imported(post) else time_of(post.published)
        json = {
            **self._note(url, post.author, text.html + attached.html, published_ms, post.edited_ms),
            **self._audience(reach, self.addresses.followers(post.author), addressed),
            "summary": warning or None,
            "sensitive": bool(post.more and post.more.sensitive),
            "tag": self._only(text.tags, text.addressed, addressed),
            "attachment": attached.files,
            "replies": _replies(f"{self.addresses.post(post_id)}/replies"),
            "likes": {"type": "Collection", "totalItems": post.likes},
            "shares": {"type": "Collection", "totalItems": reposters_of(rows, post_id).count},
            "commentsEnabled": not switches_of(rows, post_id).comments_off,
        }
        if post.location:
            json["location"] = {"type": "Place", "name": post.location}
        return Note(json, post.author, reach, post.author, addressed)

    def comment(self, comment_id: int) -> Note | None:
        """A comment has the audience of its post, or the narrower one for which it was written."""
        rows = self._rows
        of = COMMENT_POSTS.get(rows, CommentPostKey(comment_id))
        comment = COMMENTS.get(rows, CommentKey(of.post, comment_id)) if of else None
        post = POSTS.get(rows, PostKey(of.post)) if of else None
        author = policy.federating(rows, self.site, comment.author) if comment else None
        if of is None or comment is None or post is None or author is None:
            return None
        if is_limited(author) and comment.author != post.author:  # more than its followers would read it
            return None
        remote = remote_account(rows, post.author)
        if remote is None:
            reach, followers = (
                policy.reach_of(rows, self.site, of.post, post),
                self.addresses.followers(post.author),
            )
        else:
            reach, followers = (
                audience_of(post) if is_for_readers(post) else None,
                remote.followers,
            )
        kept = comment_audience(rows, of.post, comment_id)
        if reach is None or kept not in (EVERYONE, FOLLOWERS):
            return None
        is_for_visitors = remote is None and not is_kept_for_members(USERS.get(rows, UserKey(post.author)))
        if is_for_visitors and comments_for_members(rows, of.post, [comment_id]):
            return None
        reach = narrowest(reach, kept)
        links = COMMENT_LINKS.get(rows, CommentLinksKey(of.post, comment_id))
        above = filter(None, (links.parent, links.first) if links else ())
        parent = next((earlier for earlier in above if self._has_id(of.post, earlier)), 0)
        unlinked = mention_reads.in_comment(rows, self._node.find_user, of.post, comment_id, comment.text)
        text = self._text(comment.text, unlinked, (post.author, links.answered if links else 0))
        readers = (
            text.addressed
            if reach == EVERYONE
            else (post.author, *_followers_among(rows, post.author, text.addressed))
        )
        if remote and kept and links and _wrote_for_followers(rows, of.post, links.answered, comment_id):
            readers = (*readers, links.answered)
        addressed = tuple(
            user for user in text.addressed if user in readers and find_post(rows, of.post, user)
        )
        edited_ms = (COMMENT_MARKS.get(rows, CommentMarksKey(of.post, comment_id)) or NO_MARKS).edited_ms
        json = {
            **self._note(
                self.comment_id(comment_id), comment.author, text.html, comment.created_ms, edited_ms
            ),
            **self._audience(
                reach,
                self.addresses.followers(comment.author) if reach == EVERYONE else followers,
                addressed,
                is_listed=not any(is_unlisted(rows, of.post, item) for item in (comment_id, parent)),
            ),
            "inReplyTo": self.comment_id(parent) if parent else self.post_id(of.post),
            "tag": self._only(text.tags, text.addressed, addressed),
        }
        if reach == EVERYONE:
            json["replies"] = self._replies_to(of.post, comment_id, links.first if links else 0)
        return Note(json, comment.author, reach, post.author, addressed)

    def _has_id(self, post_id: int, comment_id: int) -> bool:
        comment = COMMENTS.get(self._rows, CommentKey(post_id, comment_id))
        return comment is not None and bool(self.actor_id(comment.author))

    def _replies_to(self, post_id: int, comment_id: int, first: int) -> Json:
        """Return the public replies to a comment, which is shown below `first`, as an embedded collection."""
        rows, url, first = self._rows, self.comment_id(comment_id), first or comment_id
        later = REPLIES.scan(rows, post_id, first, beyond=ReplyKey(post_id, first, comment_id))
        items = [
            self.comment_id(key.comment)
            for key, _ in islice(later, EMBEDDED_REPLIES_MAX)
            if (links := COMMENT_LINKS.get(rows, CommentLinksKey(post_id, key.comment)))
            and (links.parent or first) == comment_id
            and shows_comment(rows, post_id, key.comment, NOBODY)
            and self._has_id(post_id, key.comment)
        ]
        page = {"id": f"{url}#first", "type": "CollectionPage", "partOf": f"{url}#replies", "items": items}
        return {"id": f"{url}#replies", "type": "Collection", "first": page}

    def message(self, conversation_id: int, message_id: int) -> Note | None:
        rows = self._rows
        conversation = CONVERSATIONS.get(rows, ConversationKey(conversation_id))
        message = MESSAGES_SENT.get(rows, MessageKey(conversation_id, message_id))
        if conversation is None or conversation.is_group or message is None or message.gone or message.event:
            return None
        sender = message.sender
        others = tuple(member.user for member in conversation.members if remote_account(rows, member.user))
        if not others or not policy.federating(rows, self.site, sender):
            return None
        words = message.text
        if message.attachment is not None and message.attachment.kind == "post":
            origin = remote_object(rows, message.attachment.id)
            words += "\n\n" + (origin.page if origin else f"{self.addresses.base}/p/{message.attachment.id}")
        unlinked = mention_reads.in_fixed_text(rows, self._node.find_user, message_id, message.text)
        text = self._text(words.strip(), unlinked, others)
        photos = ((photo, media.get(rows, sender, photo)) for photo in message.photos)
        # The sender's URLs outlast a retracted message, but older nodes serve no others.
        can_retract = self._node.database.level >= Level.VERSION_1_1
        place, reader = (message_id, others[0]) if can_retract else (NO_POST, sender)
        attached = self._attachments.of_message(place, reader, photos)
        earlier = MESSAGES_SENT.scan(rows, conversation_id, beyond=MessageKey(conversation_id, message_id))
        answered = [key.message for key, sent in islice(earlier, EARLIER_MESSAGES_READ) if not sent.gone]
        chosen = marks_of(rows, conversation_id, message_id).answers
        origins = (remote_object(rows, item) for item in (chosen, *answered) if item)
        json = {
            **self._note(
                self.addresses.message(conversation_id, message_id),
                sender,
                text.html + attached.html,
                time_of(message_id),
                0,
            ),
            "to": [self.actor_id(other) for other in others],
            "cc": [],
            "inReplyTo": next((origin.url for origin in origins if origin), None),
            "tag": [tag for tag in text.tags if tag["href"] in map(self.actor_id, others)],
            "attachment": attached.files,
        }
        return Note(json, sender, DIRECT, 0, others)

    def activity(self, kind: str, user: int, subject: Json | str, *unique: object) -> Json:
        """Return an activity of a local actor. It has the audience of an embedded note."""
        audience: Json = (
            {name: subject[name] for name in ("to", "cc", "published") if name in subject}
            if isinstance(subject, dict) and subject.get("type") == "Note"
            else {}
        )
        identifier = self.addresses.activity(user, kind.lower(), *unique)
        return {
            "id": identifier,
            "type": kind,
            "actor": self.addresses.actor(user),
            **audience,
            "object": subject,
        }

    def _note(self, url: str, author: int, html: str, published_ms: int, edited_ms: int) -> Json:
        """The id is the `url`, too: Pixelfed fetches that, and browsers are redirected to the page."""
        note = {
            "id": url, "type": "Note", "url": url, "attributedTo": self.addresses.actor(author),
            "content": html, "published": rfc3339(published_ms),
        }  # fmt: skip
        return {**note, "updated": rfc3339(edited_ms)} if edited_ms > published_ms else note

    def _audience(
        self, reach: str, followers: str, addressed: Iterable[int], *, is_listed: bool = True
    ) -> Json:
        people, collections = [self.actor_id(user) for user in addressed], [followers] if followers else []
        if reach == FOLLOWERS:
            return {"to": collections, "cc": people}
        if is_listed:
            return {"to": [PUBLIC], "cc": collections + people}
        return {"to": collections, "cc": [PUBLIC, *people]}

    def _only(self, tags: list[Json], mentioned: tuple[int, ...], addressed: tuple[int, ...]) -> list[Json]:
        """Leave out the tags of people who may not read the note, because a `Mention` lets them."""
        others = {self.actor_id(user) for user in mentioned if user not in addressed}
        return [tag for tag in tags if tag["href"] not in others]

    # --- texts -----------------------------------------------------------------------------------------
    def _text(
        self, text: str, unlinked: tuple[str, ...], answered: Iterable[int] = (), *, has_hashtags: bool = True
    ) -> _Text:
        """Return user text as HTML, with its tags. People who are `answered` get a `Mention`, because
        Mastodon notifies nobody else. A caption from a file has no hashtags, whatever it looks like."""
        base, tags = self.addresses.base, list[Json]()
        people = {user: account for user in answered if (account := self._known(user))}
        parts, position = [], 0
        for link in sorted(
            chain[Mention | Address | Hashtag](find_links(text), find_hashtags(text) if has_hashtags else ()),
            key=lambda link: link.start,
        ):
            if link.start < position or (isinstance(link, Mention) and link.name.lower() in unlinked):
                continue
            typed = escape(text[link.start : link.end])
            if isinstance(link, Address):
                html = f'<a href="{escape(link.href)}" rel="nofollow noopener noreferrer">{typed}</a>'
            elif isinstance(link, Hashtag):
                href = f"{base}/tags/{quote(link.name)}"
                tags.append({"type": "Hashtag", "href": href, "name": text[link.start : link.end]})
                html = f'<a href="{href}" class="mention hashtag" rel="tag">{typed}</a>'
            else:
                user = self._node.find_user(self._rows, link.name) or 0
                if len(people) >= MENTIONS_MAX or (account := self._known(user)) is None:
                    continue
                people[user] = account
                name = escape(account.username.partition("@")[0])
                html = f'<a href="{escape(self.actor_id(user))}" class="u-url mention">@{name}</a>'
            parts += [escape(text[position : link.start]), html]
            position = link.end
        for user, account in people.items():
            handle = (
                account.username if "@" in account.username else f"{account.username}@{self.addresses.host}"
            )
            tags.append({"type": "Mention", "href": self.actor_id(user), "name": f"@{handle}"})
        paragraphs = "".join([*parts, escape(text[position:])]).split("\n\n")
        html = "".join(
            "<p>" + paragraph.replace("\n", "<br>") + "</p>" for paragraph in paragraphs if paragraph
        )
        return _Text(html, tags, tuple(user for user, account in people.items() if "@" in account.username))

    def _known(self, user: int) -> User | None:
        """Return an active account that has an id on other servers."""
        account = USERS.get(self._rows, UserKey(user)) if user else None
        return account if account and account.state == "active" and self.actor_id(user) else None


def _replies(url: str) -> Json:
    """GoToSocial reads a collection only if its first page is embedded. `serving.py` fills that page."""
    first = {"id": f"{url}#first", "type": "CollectionPage", "partOf": url, "next": f"{url}?after=0"}
    return {"id": url, "type": "Collection", "first": {**first, "items": []}}


def _wrote_for_followers(rows: Reader, post_id: int, user: int, before: int) -> bool:
    """Return whether a remote user has an earlier comment for followers below the post. That stands in for a
    follow between two other servers, which this site does not know."""
    if not user or remote_account(rows, user) is None:
        return False
    return any(
        key.comment < before and kept.writer == user and kept.audience == FOLLOWERS
        for key, kept in COMMENT_AUDIENCES.scan(rows, post_id)
    )


def _followers_among(rows: Reader, author: int, users: Iterable[int]) -> set[int]:
    return {
        key.viewer for key in FOLLOWER_EDGES.get_many(rows, [FollowerKey(author, user) for user in users])
    }
