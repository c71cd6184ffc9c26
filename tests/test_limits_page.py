"""The users' page of limits has the values of the constants."""

import re
from importlib import import_module
from pathlib import Path

from node.runtime.settings import Settings
from node.runtime.site_settings import TRASH_DAYS
from node.social.stored_notifications import LIFE_MS
from node.social.validation import DAY_MS

PAGE = Path(__file__).parent.parent / "docs/users/limits.md"
ROW = re.compile(r"^\| (.+?) \| (.+) \|\n(?!\|-)", re.MULTILINE)
NUMBER = re.compile(r"\d+(?:,\d{3})*")


def constants(module, *names):
    """Return constants of a module of `node.features`, or with `social.` of `node.social`."""
    package = "node" if module.startswith("social.") else "node.features"
    return [getattr(import_module(f"{package}.{module}"), name) for name in names]


def expected_figures():
    c = constants
    return {
        "a post": c("posts.commands", "ALBUM_MAX")
        + c("people_tags.commands", "TAGS_MAX")
        + c("social.guest_photos", "PHOTOS_MAX"),
        "people tagged in a post, over all its edits": c("people_tags.commands", "TOLD_MAX"),
        "a caption": c("posts.commands", "CAPTION_MAX"),
        "a comment": c("posts.comment_commands", "COMMENT_MAX"),
        "posts with the same photo": c("social.media", "POSTS_PER_MEDIUM_MAX"),
        "keywords of a photo": c("posts.text_actions", "KEYWORDS_MAX"),
        "photos in a download from your library": c("archives.library_api", "PHOTOS_MAX"),
        "distinct words by which your library finds a photo": [
            size >> 10 for size in c("library.sheets", "WORDS_BYTES_MAX")
        ],
        "pinned posts": c("pins.commands", "PINS_MAX"),
        "saved posts, including deleted ones": c("saved.commands", "OWN_SAVED_MAX", "COLLECTIONS_MAX"),
        "running stories": c("stories.commands", "RUNNING_MAX"),
        "highlights": c("stories.highlight_commands", "HIGHLIGHTS_MAX", "STORIES_MAX"),
        "posts in a profile's ZIP file": c("archives.downloads", "POSTS_MAX"),
        "imported posts whose photos the site fetches": c("imports.linked_post_commands", "LINKED_MAX"),
        "your own albums": c("albums.commands", "OWN_ALBUMS_MAX"),
        "[folders that you have imported](folders.md), with those whose albums are deleted": c(
            "folders.commands", "FOLDERS_MAX"
        ),
        "levels of albums in albums": c("album_access.tree_rows", "DEPTH_MAX"),
        "photos in the ZIP file of an album with all its albums": c(
            "archives.album_downloads", "TREE_FILES_MAX"
        ),
        "an album": c("albums.commands", "PHOTOS_MAX", "CONTRIBUTORS_MAX")
        + c("albums.upload_commands", "WAITING_MAX"),
        "albums with photos of the same post or upload": c("albums.reads", "POST_ALBUMS_MAX"),
        "links for guests": c("social.guest_links", "ACCOUNT_LINKS_MAX", "LINKS_MAX"),
        "photos that a guest adds to a post at once": c("guests.pages", "AT_ONCE_MAX"),
        "people whom you follow, including requests": c("social.people", "FOLLOWS_MAX"),
        "followed hashtags": c("discovery.followed_tag_commands", "FOLLOWED_TAGS_MAX"),
        "close friends": c("follows.close_friend_commands", "CLOSE_FRIENDS_MAX"),
        "muted people": c("follows.mute_commands", "MUTES_MAX"),
        "people silenced in push notifications": c("notifications.setting_commands", "PEOPLE_MAX"),
        "conversations and requests that you see": c("social.conversation_rows", "LISTED_MAX"),
        "a message": c("social.conversation_rows", "TEXT_MAX", "PHOTOS_MAX"),
        "people in a group chat": c("social.conversation_rows", "MEMBERS_MAX"),
        "group chats to which one person adds you": c("social.conversation_rows", "ADDED_MAX"),
        "message requests": c("messages.commands", "REQUESTS_PER_DAY", "WAITING_MAX"),
        "a group": c("member_groups.commands", "MEMBERS_MAX", "LEADERS_MAX"),
        "your groups, including requests and archived ones": c("member_groups.commands", "OWN_GROUPS_MAX"),
        "groups of a site": c("member_groups.commands", "GROUPS_MAX"),
        "events that you organise": c("booking.event_commands", "EVENTS_MAX", "KEPT_EVENTS_MAX"),
        "an event": c("booking.requests", "SEATS_MAX")
        + c("booking.box_office", "PER_ACCOUNT_MAX", "GIVEN_MAX"),
        "a contest": c(
            "contests.rows", "ENTRIES_MAX", "ENTRIES_EACH_MAX", "JUDGES_MAX", "VOTERS_MAX", "MARK_MAX"
        ),
        "a season": c("contests.rows", "CONTESTS_MAX", "CLASSES_MAX", "ORGANISERS_MAX"),
        "seasons and single contests that you organise": c("contests.season_commands", "ORGANISED_MAX"),
        "usernames": c("accounts.username_commands", "NAMES_MAX", "CHANGES_MAX", "PERIOD_DAYS"),
        "passkeys": c("accounts.second_factor_commands", "PASSKEYS_MAX"),
        "API keys": c("social.api_keys", "KEYS_MAX"),
        "aliases on other servers": c("federation.account_commands", "ALIASES_MAX"),
        "reports": c("moderation.report_commands", "PER_DAY_MAX"),
        "webhooks": [Settings().outgoing.webhooks_per_account, *c("webhooks.actions", "OF_ADMINS_MAX")],
        "topics": [Settings().topics.topics_per_account_max],
        "reports that you made": c("moderation.report_commands", "REPORTS_MAX"),
        "the mark *unread*, and its push notification": c("messages.reads", "NEWEST_READ", "SCANNED_MAX"),
        "a conversation in an app": c("messages.reads", "SCANNED_MAX"),
        "posts, uploads and albums in your [trash](trash.md)": [TRASH_DAYS],
        "reposts": c("feeds.repost_commands", "REPOSTS_MAX"),
        "who reposted a post": c("posts.reposter_rows", "LISTED_MAX"),
        "notifications other than likes, comments and follows": [
            *c("social.stored_notifications", "STORED_MAX"),
            LIFE_MS // DAY_MS,
        ],
        "people whom a text notifies with @name": c("social.mentions", "MENTIONS_MAX"),
        "hashtags of a caption": c("social.hashtags", "HASHTAGS_MAX"),
        "comments of an imported post": c("imports.commands", "COMMENTS_MAX"),
        "calendar files of cancelled events": c("booking.event_commands", "CANCELLED_MAX"),
        "your archives": c("archives.commands", "ARCHIVES_MAX"),
        "sessions, apps, devices with push notifications": [
            *c("accounts.session_commands", "SESSIONS_PER_USER_MAX"),
            *c("oauth.commands", "TOKENS_MAX"),
            *c("accounts.push_subscription_commands", "DEVICES_MAX"),
        ],
        "stories above the feed": c("stories.tray", "AUTHORS_MAX"),
        "contests above the feed": c("contests.reads", "CURRENT_SHOWN_MAX", "RESULTS_SHOWN_MAX"),
        "your groups above the feed": c("home.above_posts", "GROUPS_SHOWN"),
        "comments below a post in the feed": c("comments.previews", "SHOWN", "READ_MAX"),
        "a search with many results": c("discovery.result_walk", "RANKED_MAX")
        + c("discovery.search", "CANDIDATES_MAX"),
        "a hashtag's most liked posts": c("discovery.result_walk", "RANKED_MAX")
        + c("discovery.tag_posts", "MOST_LIKED_OF"),
        "an album's cover, unless you see the chosen one": c("albums.reads", "COVERS_READ_MAX"),
        "the cover of an album without photos": c(
            "albums.tree_reads", "COVER_ALBUMS_TRIED_MAX", "COVER_ALBUMS_READ_MAX"
        ),
        "the places to which you can move an album": c("albums.tree_pages", "PLACES_SHOWN"),
        "the picture of an event": c("booking.organiser_pages", "PHOTOS"),
        "likes and comments": c("posts.count_reads", "COUNTED_MAX"),
        "followers and followed people": c("accounts.profile_views", "COUNTED_MAX"),
        "viewers of a story": c("posts.count_reads", "COUNTED_MAX"),
        "members of a group": c("member_groups.views", "COUNTED_MAX"),
        "an album's photos": c("albums.photographers", "COUNTED_MAX", "LISTED_COUNTED_MAX"),
        "saved posts": c("saved.views", "READ_MAX"),
        "posts with a hashtag or place": c("discovery.seen_counts", "EXAMINED_MAX"),
    }


def test_each_figure_is_that_of_its_constant():
    figures = {
        subject: [int(number.replace(",", "")) for number in NUMBER.findall(text)]
        for subject, text in ROW.findall(PAGE.read_text())
    }
    assert figures == expected_figures()
