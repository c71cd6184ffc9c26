"""No command and no piece of work changes more rows than an apply may, however many files the media have.

`Partition.apply` raises AssertionError otherwise, which stops every node.
"""

import pytest

from cluster.partition.apply import Apply
from node.features.accounts import second_factor_commands as second_factors
from node.features.accounts import session_commands as sessions
from node.features.accounts.commands import UpdateProfile
from node.features.accounts.push_subscription_commands import Subscribe
from node.features.archives.commands import CHECKSUMS, PIECES_MAX, ChecksumsKey, RequestArchive
from node.features.deletion.commands import OBJECTS_PER_PIECE, DeleteAccount
from node.features.discovery.followed_tag_commands import FOLLOWED_TAGS_MAX, FollowTag
from node.features.follows.following_index import PACK_AUTHORS_MAX
from node.features.imports.commands import (
    COMMENTS_MAX,
    POST_CAPTIONS_MAX,
    FileDetails,
    Imported,
    ImportedCaption,
    ImportedComment,
    ImportedFile,
    ImportPost,
)
from node.features.mail import queue_commands as mail_queue
from node.features.media.derived_commands import DERIVED_MAX, AddDerived
from node.features.media.edit_commands import UNUSED_MS, MakeTemporary
from node.features.media.upload_commands import EXPIRED_AT_ONCE_MAX, ExpireUploads
from node.features.moderation import report_commands as reports
from node.features.moderation.case_commands import ITEMS_MAX, counts
from node.features.moderation.decision_commands import NOTICES_MAX, UndoDecision
from node.features.moderation.removal_commands import REMOVALS, REMOVALS_MAX, Removal, RemovalKey
from node.features.posts.choices import Choices
from node.features.posts.commands import ALBUM_MAX, OLD_ALBUM_MAX, Created, CreatePost, EditPost
from node.features.posts.comment_commands import AddComment, Added
from node.features.posts.draft_commands import PublishScheduled
from node.features.saved.commands import PutCollection, SavePost
from node.features.sign_up.invitation_commands import (
    INVITATION_USES,
    InvitationUse,
    InvitationUseKey,
    InviteAsMember,
    Made,
)
from node.features.topics.state.rows import OWN_TOPICS, OwnTopic, OwnTopicKey
from node.features.video.commands import CAPTIONS_MAX, CompleteVideo
from node.features.webhooks.commands import CreateWebhook
from node.social import api_keys, media
from node.social.blob_references import PROVISIONAL
from node.social.conversation_rows import HERE, MEMBERSHIPS, MembershipKey, pair_id
from node.social.encodings import piece_key, recorded_pieces
from node.social.findings import Finding
from node.social.guest_links import LINKS_MAX, MakeGuestLink
from node.social.keys import FollowingPackKey
from node.social.media import UNFINISHED_POSTS_PER_MEDIUM_MAX
from node.social.mentions import MENTIONS_MAX, NOTIFIED_MAX
from node.social.people import FOLLOWS_MAX
from node.social.records import (
    FOLLOWING_PACKS,
    VIDEO_PIECES,
    Caption,
    DerivedBlob,
    Video,
    VideoPiece,
    VideoStep,
)
from node.social.site_texts import ACCEPTANCES_MAX, AcceptTexts
from node.social.stored_notifications import STORED_MAX, STORED_NOTIFICATIONS, Notify, notified
from node.social.validation import INVITATIONS_EACH_MAX
from node.social.webhook_rows import WEBHOOKS
from storage.rows import Overlay
from tests.node.social.media_fixture import all_rows
from tests.node.social.moderation_fixture import MODERATOR, decide, report, within
from tests.node.social.sign_in_fixture import LETTER, add_passkey


def complete(network, owner, media_id):
    """Complete a stored medium as a video with captions in many languages."""
    network.advance_to_due(media_id)
    network.claim(media_id)
    variants = network.variants(media_id, owner, network.medium(owner, media_id).original)
    captions = tuple(Caption(f"x-{i}", "", network.new_blob(media_id, owner)) for i in range(CAPTIONS_MAX))
    attempt = network.job(media_id).attempt
    command = CompleteVideo(media_id, attempt, 640, 360, "L0", variants, Video(captions=captions), ())
    network.run(media_id, command)


def clip(network, owner):
    media_id = network.promise(owner).media
    network.store(owner, media_id)
    complete(network, owner, media_id)
    return media_id


@pytest.mark.slow
def test_the_last_video_of_four_albums_publishes_them(network, ann):
    last = network.promise(ann).media
    albums = [
        network.album(ann, *[clip(network, ann) for _ in range(ALBUM_MAX - 1)], last).post
        for _ in range(UNFINISHED_POSTS_PER_MEDIUM_MAX)
    ]
    network.store(ann, last)
    complete(network, ann, last)
    assert all(network.row(post).published for post in albums)
    network.settle()
    network.check()


@pytest.mark.slow
def test_scheduled_albums_of_videos_are_published_hidden_and_deleted(network, ann):
    at = network.now + 10**9
    for _ in range(4):
        videos = tuple(clip(network, ann) for _ in range(10))
        network.run(ann, CreatePost(ann, "", "", (), videos, Choices(publish_at_ms=at)), Created)
    network.now = at
    published = []
    while not published or published[-1]:
        published.append(network.run(ann, PublishScheduled(), int))
    assert sum(published) == 4
    network.settle()
    network.check()
    network.run(ann, UpdateProfile(ann, private=True))
    network.settle()
    network.check()
    network.run(ann, DeleteAccount(ann))
    network.settle()
    network.collect_all()
    assert not network.dead_letters() and network.leftovers() == set()


@pytest.mark.slow
def test_moderators_decide_about_albums_of_videos_and_about_full_cases(network, ann, bob):
    albums = [network.album(ann, *[clip(network, ann) for _ in range(10)]).post for _ in range(4)]
    decision = decide(network, ann, "remove limit", *[("post", album) for album in albums])
    network.settle()
    network.check()
    network.run(ann, UndoDecision(ann, decision, MODERATOR, False))
    network.settle()
    network.check()
    assert all(network.row(album).published for album in albums)
    report(network, *[Finding("post", n, ann, "report", "spam", by=n) for n in range(1, ITEMS_MAX + 1)])
    decide(network, ann, "warn", *[("comment", n) for n in range(1, ITEMS_MAX + 1)])
    network.run(bob, DeleteAccount(bob))
    network.settle()
    assert counts(network.rows).open == 0 and not network.dead_letters()


def test_a_post_is_deleted_while_its_long_videos_are_encoded(network, ann):
    step = VideoStep("sizes", ((640, 360),), 1000, 1)
    made = [network.begin_video(ann, (step,)) for _ in range(5)]
    album = network.album(ann, *[one.media[0] for one in made]).post
    rows = Overlay(network.rows)
    for one in made:
        for number in range(250):
            piece = VideoPiece((network.picture(),))
            VIDEO_PIECES.put(rows, piece_key(one.media[0], 0, number), piece)
    rows.flush()
    for one in made:
        network.delete(ann, one.post)
    network.delete(ann, album)
    network.settle()
    network.check()
    assert not any(recorded_pieces(network.rows, one.media[0], 0) for one in made)


@pytest.mark.slow
def test_media_of_older_releases_never_use_up_the_room(network, ann, monkeypatch):
    """If they did, nodes of an older release would write other rows during an upgrade."""
    network.level = 4
    has_room = Apply.has_room

    def checked(apply, rows):
        assert has_room(apply, rows)
        return True

    monkeypatch.setattr(Apply, "has_room", checked)
    last = network.promise(ann).media
    for _ in range(UNFINISHED_POSTS_PER_MEDIUM_MAX):
        network.album(ann, *[network.ready_medium(ann) for _ in range(9)], last)
    network.store(ann, last)
    network.make_ready(last)
    for _ in range(media.MEDIA_PER_PIECE + 1):
        network.post(ann)
    network.settle()
    for is_private in (True, False):
        network.run(ann, UpdateProfile(ann, private=is_private, avatar_media=last))
        network.settle()
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert not network.dead_letters()


@pytest.mark.slow
def test_a_post_with_many_mentions_in_caption_and_comments_is_deleted(network, ann):
    people = [network.sign_up(f"person{number}") for number in range(NOTIFIED_MAX)]
    post = network.post(ann)
    for start in range(0, NOTIFIED_MAX, MENTIONS_MAX):
        some = tuple(people[start : start + MENTIONS_MAX])
        network.run(post, EditPost(ann, post, None, (), None, (), None, Choices(mentions=some)))
    first, by, *others = people
    answered = network.run(post, AddComment(first, post, "so"), Added).comment
    for _ in range(68):  # as many as one piece of work deletes
        network.run(post, AddComment(by, post, "so", None, answered, tuple(others[:MENTIONS_MAX])))
    network.settle()
    network.delete(ann, post)
    network.settle()
    network.check()
    assert not list(all_rows(network.rows, STORED_NOTIFICATIONS))


def test_an_account_with_a_large_archive_is_deleted(network, ann):
    archive = network.run(ann, RequestArchive(ann, "own", "en"), int)
    rows = Overlay(network.rows)
    for piece in range(PIECES_MAX):
        CHECKSUMS.put(rows, ChecksumsKey(ann, archive, piece), b"")
    for number in range(OBJECTS_PER_PIECE - 1):
        MEMBERSHIPS.put(rows, MembershipKey(ann, pair_id(ann, number)), HERE)
    rows.flush()
    collection = network.run(ann, PutCollection(ann, "Best"))
    for number in range(1, OBJECTS_PER_PIECE):
        network.run(ann, SavePost(ann, number, collection))
    network.run(ann, DeleteAccount(ann))
    network.settle()
    network.check()


@pytest.mark.parametrize("count", [OLD_ALBUM_MAX, ALBUM_MAX])
def test_the_largest_imported_post(network, ann, count):
    def stored(number, mime):
        blob = network.picture()
        network.store_blob(blob, PROVISIONAL | number, ann, 1000, mime)
        return ImportedFile("", blob, mime, 1000, PROVISIONAL | number)

    files = tuple(stored(number, "video/mp4") for number in range(1, count + 1))
    texts = [stored(100 + number, "text/vtt") for number in range(POST_CAPTIONS_MAX // count)]
    captions = tuple(
        ImportedCaption(f"x-{number}", "", one.hash, one.provisional) for number, one in enumerate(texts)
    )
    comments = (ImportedComment("Light", 1),) * COMMENTS_MAX
    details = (FileDetails(captions=captions),) * count
    command = ImportPost(
        ann, bytes(16), 1, "", "", (), files, False, details=details, comments=comments
    )  # fmt: skip
    post = network.run(ann, command, Imported).post
    network.settle()
    shown = network.row(post).more.media
    assert [len(one.video.captions) for one in shown] == [len(texts)] * count


@pytest.mark.slow
def test_many_temporary_media_expire_together(network, ann):
    uploads = [network.ready_medium(ann) for _ in range(32)]
    for one in uploads:  # their files use up the room
        files = tuple(DerivedBlob(f"{number}", network.new_blob(one, ann)) for number in range(DERIVED_MAX))
        network.run(ann, AddDerived(ann, one, network.medium(ann, one).original, files))
    while len(uploads) < EXPIRED_AT_ONCE_MAX:
        uploads.append(network.promise(ann).media)
        network.store(ann, uploads[-1])
    for media_id in uploads:
        network.run(ann, MakeTemporary(ann, media_id))
    network.now += UNUSED_MS + 60_000
    for _ in range(5):
        network.run(ann, ExpireUploads())
    network.settle()
    assert not any(media.get(network.rows, ann, media_id) for media_id in uploads)


@pytest.mark.slow
def test_an_account_with_everything_at_its_limits_is_deleted(network, ann):
    """`delete_account` itself deletes what is limited to some hundred rows. Topics have no upper limit."""
    later = network.now + 10**9
    secure(network, ann, later)
    for number in range(FOLLOWED_TAGS_MAX):
        network.run(ann, FollowTag(ann, f"tag{number}"))
    for number in range(NOTICES_MAX):
        decide(network, ann, "remove", ("comment", number + 1))
    for number in range(ACCEPTANCES_MAX):
        network.run(ann, AcceptTexts(ann, number + 1))
    for _ in range(LINKS_MAX):
        network.run(ann, MakeGuestLink(ann, 0, 0, "", False, True, False), int)
    invitations = [
        network.run(ann, InviteAsMember(ann, later, "", INVITATIONS_EACH_MAX), Made).invitation
        for _ in range(INVITATIONS_EACH_MAX)
    ]
    for _ in range(100):
        network.run(ann, CreateWebhook(ann, "https://a.example/", "network", 0, (1,), (), (), "", 100), int)
    network.settle()

    def fill(apply):
        for number in range(1, STORED_MAX + 1):
            notified(apply, 0, Notify(ann, "share", number, 0, 0, ""))
        for number in range(FOLLOWS_MAX // PACK_AUTHORS_MAX):
            FOLLOWING_PACKS.put(apply, FollowingPackKey(ann, number), b"")
        for number in range(REMOVALS_MAX):
            REMOVALS.put(apply, RemovalKey(ann, number), Removal("post", number, number, "", "", 0, 1))
        for number in range(reports.REPORTS_MAX):
            reports.REPORTS.put(apply, reports.ReportKey(ann, number), reports.Report("post", "spam", 1, ""))
        for number in range(reports.ANSWERS_MAX):
            reports.ANSWERS.put(apply, reports.AnswerKey(ann, number), reports.Answer("upheld", 1))
        for invitation in invitations:
            INVITATION_USES.put(apply, InvitationUseKey(invitation, bytes(16)), InvitationUse(7, 1))
        for number in range(3 * OBJECTS_PER_PIECE):
            OWN_TOPICS.put(apply, OwnTopicKey(ann, number + 1), OwnTopic(1))

    within(network, ann, fill)
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert not [*all_rows(network.rows, OWN_TOPICS), *all_rows(network.rows, WEBHOOKS)]
    assert not network.dead_letters()


def secure(network, user, later):
    """Give a user as many sessions, keys and mails as possible."""
    client = sessions.Client("phone", b"a" * 16)
    for _ in range(sessions.SESSIONS_PER_USER_MAX):
        session = within(network, user, sessions.begin, user, b"h" * 32, later, client)
        network.run(user, Subscribe(user, session, "https://push.example/", b"k" * 65, b"a" * 16, "en"))
    for number in range(second_factors.PASSKEYS_MAX):
        add_passkey(network, user, number + 1)
    for _ in range(api_keys.KEYS_MAX):
        network.run(user, api_keys.MakeApiKey(user, "bot", "topics"))
    for _ in range(mail_queue.MAILS_PER_USER_MAX):
        network.run(user, mail_queue.QueueMail(user, "ada@example.org", LETTER, 10**9))
