"""Deletion of accounts and posts: no rows are left in any partition, even if messages are pending."""

import pytest
from msgspec.structs import replace

from cluster.partition.apply import ROWS_PER_APPLY_MAX
from node.features.accounts.commands import SignedUp, SignUp, UpdateProfile
from node.features.accounts.pause_commands import RetireAccount
from node.features.accounts.provider_rows import Identity
from node.features.accounts.push_subscription_commands import Subscribe
from node.features.accounts.session_commands import RememberAddress, ResetPassword
from node.features.accounts.username_commands import TakeUsername
from node.features.album_access.rows import AlbumPhotoMore
from node.features.albums.commands import (
    AddAlbumPhotos,
    AgreeToReach,
    AlbumChoices,
    CreateAlbum,
    MakeFullAlbumLink,
    SetContributor,
)
from node.features.albums.consent_commands import AgreeToFullSize, AgreeToListing
from node.features.albums.shelf_commands import FillShelves
from node.features.albums.upload_commands import AddAlbumUpload, DeleteFailedUploads
from node.features.announcements.commands import ReadAnnouncement
from node.features.archives import commands as archives
from node.features.blocks.commands import BlockUser
from node.features.booking.agenda_commands import FillAgendas
from node.features.booking.draw_commands import HoldDraw
from node.features.booking.event_commands import CreateEvent, EndEvent, Seats
from node.features.booking.reminder_commands import StartReminders
from node.features.booking.rows import PlanRow
from node.features.comments.commands import LikeComment, SetPostSwitches
from node.features.contests.award_commands import FillAwards
from node.features.contests.rows import all_entries
from node.features.deletion.commands import STAGES, DeleteAccount
from node.features.discovery.followed_tag_commands import FollowTag
from node.features.discovery.reader_commands import ChooseFeedOrder
from node.features.feeds.repost_commands import Repost
from node.features.folders.commands import AddFolderFile, CreateFolderAlbum
from node.features.follows.close_friend_commands import AddCloseFriend
from node.features.follows.commands import Accept, Follow, Unfollow
from node.features.follows.mute_commands import MuteUser
from node.features.guests.commands import AddGuestPhoto
from node.features.hand_over.commands import AcceptOffer, OfferShared
from node.features.imports import linked_post_commands as linked_posts
from node.features.library.commands import MakeUploads, Step
from node.features.mail.queue_commands import QueueMail
from node.features.member_groups.commands import CreateMemberGroup, GroupChoices, JoinMemberGroup
from node.features.member_groups.sharing_commands import SendRoll
from node.features.messages import list_commands
from node.features.messages.commands import DeleteMessage, OpenConversation, SendMessage, Sent, SetMessaging
from node.features.messages.group_commands import CreateGroup, RemoveMember
from node.features.messages.mark_commands import MarkMessage
from node.features.moderation.message_report_commands import ReportMessage
from node.features.moderation.removal_commands import RemovePost
from node.features.moderation.report_commands import MakeReport
from node.features.notifications.marker_commands import SetMarker
from node.features.notifications.setting_commands import NotificationSettings, SetNotificationSettings
from node.features.oauth.commands import GrantCode, RedeemCode
from node.features.oidc.access_commands import Confirmation, RenewAccess
from node.features.oidc.link_commands import LinkAccount, NewLink
from node.features.people_tags.commands import SetTagApproval, TagPeople
from node.features.picture_search.commands import ChoosePictureSearch, StoreVector
from node.features.pins.commands import PinPost
from node.features.posts import comment_commands as comments
from node.features.posts import like_commands as likes
from node.features.posts.choices import Choices
from node.features.posts.commands import Created, CreatePost, EditPost
from node.features.posts.preference_commands import Preferences, SetPreferences
from node.features.saved.commands import PutCollection, SavePost
from node.features.sign_in.recovery_commands import MakeRecoveryLink
from node.features.sign_up.imported_account_commands import ImportAccount, ImportedAccount
from node.features.sign_up.invitation_commands import InviteAsMember
from node.features.stories.commands import CreateStory, SeeStories
from node.features.stories.highlight_commands import SetHighlight
from node.features.topics.state.files import AddTopicFile
from node.features.topics.state.groups import Joined, JoinGroup
from node.features.topics.state.kafka_groups import JoinKafkaGroup, Protocol
from node.features.topics.state.logs import AppendBatch, Appended, Sequence
from node.features.topics.state.offsets import CommitOffsets, LogOffset
from node.features.topics.state.queues import Available, FinishRecords, Held, OpenQueue, Taken, TakeRecords
from node.features.topics.state.rows import Segment, TopicSettings, log_id
from node.features.topics.state.segments import SealSegment
from node.features.topics.state.topics import CreateTopic
from node.features.trash.commands import Item as TrashItem
from node.features.trash.commands import TrashItems
from node.features.webhooks.commands import CreateWebhook, SaveDeliveries
from node.features.weekly_mail.commands import StartWeeklyMail
from node.operations.maintenance.check_rows import every_kind
from node.social import space_sums
from node.social.api_keys import MakeApiKey, Registration
from node.social.audiences import group_audience
from node.social.blob_references import PROVISIONAL
from node.social.closed_site import NoteFirstWrite
from node.social.custody import HandOver
from node.social.feature_levels import Level
from node.social.findings import PictureChecks, Review
from node.social.guest_links import MakeGuestLink
from node.social.keys import POST_ROWS
from node.social.media_jobs import FAILED_UPLOAD_MS
from node.social.mentions import PersonTag
from node.social.newcomers import Use, UseAllowance
from node.social.people import credential, user_view
from node.social.picture_vectors import PictureVector, picture_of
from node.social.reaction_spans import FillReactionSpans
from node.social.records import COUNTS, FOLLOWERS, FOLLOWING, NAMES, SESSIONS, USERS, VideoStep
from node.social.site_texts import AcceptTexts
from node.social.space_claims import ClaimSpace
from node.social.visibility import account_access
from node.social.webhook_rows import Result, Undelivered, WebhookState
from storage.ids import partition_of
from storage.part_list import PART_BYTES
from storage.rows import Overlay
from tests.node.features.booking.booking_fixture import SECRET, Box, terms
from tests.node.features.contests.machine import Show, hold_contests
from tests.node.features.guests.test_album_commands import offer
from tests.node.features.home.test_uploads import failed_upload
from tests.node.social.media_fixture import EVERY_TABLE, JPEG, KEPT_AFTER_DELETION, MediaNetwork, parts
from tests.node.social.moderation_fixture import decide
from tests.node.social.sign_in_fixture import LETTER, add_app, add_passkey, confirm, mail_of, with_app
from tests.node.social.social_fixture import SocialNetwork, avatar_url, refused, rows_with


def kinds_written(network):
    """Return a set that collects the key types of all rows written from now on."""
    kinds, seen = every_kind(), set()
    network.on_rows = lambda keys: seen.update(kinds.of(key).key for key in keys if key[2] >= 0x20)
    return seen


def trash_a_photo_of(network, user, post):
    own = tuple(entry.media for entry in network.row(post).media)
    added = network.ready_medium(user)
    network.run(post, EditPost(user, post, None, (), None, ((added, "Hills"),), (*own, added)))
    network.run(post, EditPost(user, post, None, (), None, (), own))


def create_every_kind_of_row(network, user, other):
    """Do everything that two accounts can do. Add new kinds of rows here."""
    network.run(user, RememberAddress(user, b"a" * 8))
    network.run(user, MakeApiKey(user, "bot", "topics"))
    network.run(user, RemovePost(0, network.post(user), "a reason"))
    network.fail_all_attempts(network.photo(user).media[0])
    session = next(key.session for key, _ in SESSIONS.scan(network.rows, user))
    identity = Identity(f"https://id.example/{other}", str(user), user.to_bytes(16), 7)
    confirmation = Confirmation(network.now, "user", b"s" * 16, "", "en", has_auth_time=True)
    link, changed_ms = NewLink(identity, network.now, confirmation), credential(network.rows, user).changed_ms
    network.run(
        user, LinkAccount(link, session, user, changed_ms, is_from_admin=False, removes_factors=False)
    )
    network.run(user, RenewAccess(user, identity.digest, confirmation, session))
    app = Registration(1, "app", "", ("app:/",), "read")
    for digest in (b"used", b"unused"):
        network.run(user, GrantCode(user, session, digest, app, "app:/", "read", ""))
    network.run(user, RedeemCode(user, b"used", 1, "app:/", ""))
    network.run(user, Subscribe(user, session, "https://push.example/1", b"k" * 65, b"a" * 16, "en"))
    network.run(user, SetNotificationSettings(user, NotificationSettings(off=("likes",))))
    network.run(user, SetMarker(user, "home", 1))
    network.run(other, UpdateProfile(other, private=True))
    network.run(other, Follow(other, user))
    network.run(other, Accept(other, user))
    network.run(other, UpdateProfile(other, private=False))
    for author, viewer in ((user, other), (other, user)):
        network.run(author, Follow(author, viewer))
        post = network.post(author, "#sun")
        network.run(post, likes.Like(viewer, post))
        network.run(post, likes.Like(author, post))
        network.run(post, comments.AddComment(viewer, post, "well seen", audience="followers"))
        network.run(post, comments.AddComment(author, post, "thanks"))
    answered = network.run(post, comments.AddComment(user, post, "@other", None, 0, (other,)), comments.Added)
    network.run(post, comments.AddComment(user, post, "again", None, answered.comment), comments.Added)
    network.run(
        user, CreatePost(user, "@other", "", (), (network.ready_medium(user),), Choices(mentions=(other,)))
    )
    covered = Choices(is_covered=True, warning="Spiders")
    network.run(user, CreatePost(user, "Spiders", "", (), (network.ready_medium(user),), covered))
    shown = network.row(network.post(user)).media[0]
    network.run(user, StoreVector(user, shown.media, picture_of(shown), PictureVector("model", bytes(772))))
    network.run(other, ChoosePictureSearch(other, is_allowed=False))
    network.run(user, AddCloseFriend(user, other))
    network.run(other, AddCloseFriend(other, user))
    network.photo(user)
    network.photo(user, parts=parts("a", "b"))
    network.promise_post(user)
    video = network.begin_video(user, (VideoStep("sizes", ((640, 360),), 2, 2),)).media[0]
    network.record_piece(user, video, 0, 0)
    network.fail_encoding(network.begin_video(user, (VideoStep("sizes", ((640, 360),), 2, 2),)).media[0])
    network.run(user, UpdateProfile(user, avatar_media=network.ready_medium(user)))
    network.run(user, SetPreferences(user, Preferences(license="CC0-1.0")))
    network.run(user, FollowTag(user, "sun"))
    network.run(user, SavePost(user, post, network.run(user, PutCollection(user, f"Light {network.now}"))))
    network.run(user, ChooseFeedOrder(user, True))
    draft = Choices(publish_at_ms=network.now + 10**9)
    network.run(user, CreatePost(user, "", "", (), (network.ready_medium(user),), draft))
    network.append(user, network.begin_upload(user, 3 * PART_BYTES), "resumable")
    why = Review("words", "other", "a forbidden word")
    network.run(user, UpdateProfile(user, bio="held", review=why))
    network.run(post, comments.AddComment(user, post, "held", why))
    network.run(user, UseAllowance(user, 10**9, (Use("posts", 1, 9),)))
    tag_and_repost(network, user, other, network.post(user))
    tag_and_repost(network, other, user, post)
    network.run_in(2, TakeUsername(user, f"renamed{other % 1000}"))
    tell_stories(network, user, other)
    share_albums(network, user, other)
    share_albums(network, other, user)
    photo = network.photo(user).media[0]
    network.claim(photo)
    network.finish(photo, found=PictureChecks("spam", "", classify=True))
    moderate_everything(network, user, other)
    network.run(user, MuteUser(user, other))  # at the end, because muted people notify nobody
    network.run(other, MuteUser(other, user))


def share_with_group(network, leader, applicant, new_event):
    name = f"class {network.now}"
    group = network.run(0, CreateMemberGroup(leader, "admins", GroupChoices(name, name, "", "on_request")))
    network.run(0, JoinMemberGroup(applicant, group))
    network.run(0, SendRoll(leader, group))
    while (pair := (0, partition_of(leader))) in network.pending_pairs():
        network.deliver(pair)
    audience = group_audience(group)
    network.run(leader, CreateAlbum(leader, AlbumChoices(title="Trip", audience=audience)))
    network.run(leader, replace(new_event, terms=terms(network.now, audience=audience)))
    hold_contests(network, leader, applicant, audience)


def hand_album_over(network, owner, heir, other):
    """Hand over an album with a link and a guest's photo, and leave an offer open."""
    album = network.run(owner, CreateAlbum(owner, AlbumChoices(title="Passed on")))
    offer(network, owner, network.run(owner, MakeFullAlbumLink(owner, album, 0, "", True, False)))
    network.run(album, OfferShared(owner, "album", album, heir))
    network.run(album, AcceptOffer("album", album, owner, HandOver(heir, False, True, ())))
    network.run(album, OfferShared(heir, "album", album, other))


def delay_trash(network, user):
    network.level = Level.VERSION_1_4
    fill_trash(network, user)
    for is_retired in (True, False, True):
        network.now += 1000
        network.run(user, RetireAccount(user, is_retired))
        network.settle()


def fill_trash(network, user):
    album, post = network.run(user, CreateAlbum(user, AlbumChoices(title="Old"))), network.post(user)
    network.run(user, AddAlbumPhotos(user, album, ((post, network.row(post).media[0].media),)))
    network.run(user, CreateAlbum(user, AlbumChoices(title="In it", parent=album)))
    network.run(user, TrashItems(user, (TrashItem(post, False), TrashItem(album, True))))


def share_albums(network, owner, other):
    """Make an event with an album to which both contribute, and read an announcement."""
    new = CreateEvent(
        owner,
        terms(network.now, text="With @ben"),
        Seats(5),
        b"",
        b"",
        in_feeds=True,
        ends_ms=network.now + 99 * 3600_000,
    )
    network.run(owner, EndEvent(owner, network.run(owner, new)))
    share_with_group(network, owner, other, new)
    album = network.run(
        owner, CreateAlbum(owner, AlbumChoices(title="Walk", text="With @ben", event=network.run(owner, new)))
    )
    network.run(owner, SetContributor(owner, album, other, True))
    for user in (owner, other):
        post = network.post(user)
        network.run(owner, AddAlbumPhotos(user, album, ((post, network.row(post).media[0].media),)))
    post, batched = network.post(owner), AlbumPhotoMore(batch="card")
    network.run(owner, AddAlbumUpload(owner, album, post, network.row(post).media[0].media, batched))
    network.run(owner, AgreeToReach(other, album, ""))
    network.run(owner, AgreeToFullSize(other, album, True))
    network.run(owner, AgreeToListing(other, album, True))
    waiting, _ = offer(
        network, owner, network.run(owner, MakeFullAlbumLink(owner, album, 0, "", True, False))
    )
    network.run(owner, likes.Like(owner, waiting))
    failed_upload(network, owner)
    network.now += FAILED_UPLOAD_MS
    network.run(owner, DeleteFailedUploads())
    network.run(owner, ReadAnnouncement(owner, 1, (1,)))


def tag_and_repost(network, author, other, post):
    """Pin a post in which the other is tagged, likes a comment, and which the other reposts."""
    network.run(post, PinPost(author, post, True))
    network.run(other, SetTagApproval(other, True))
    tags = (PersonTag(other, network.row(post).media[0].media, 5, 5),)
    for version in (tags, (), tags):  # a tag that has moved has further rows
        network.run(post, TagPeople(author, post, version))
    made = network.run(post, comments.AddComment(author, post, "thanks"), comments.Added).comment
    network.run(post, LikeComment(other, made, True))
    network.run(other, Repost(other, post))
    network.run(post, SetPostSwitches(author, post, None, True))


def tell_stories(network, user, other):
    """Post a story that the other has seen, and keep it in a highlight."""
    network.settle()
    command = CreateStory(user, network.ready_medium(user), "", "followers", None)
    story = network.run(user, command, Created).post
    network.run(user, SeeStories(((story, other),)))
    network.run(user, SetHighlight(user, 0, "Best", 0, (story,)))


def moderate_everything(network, user, other):
    """Report and decide, so that all rows of moderation exist."""
    post = network.post(user)
    made = network.run(post, comments.AddComment(other, post, "rubbish"), comments.Added).comment
    network.settle()
    for by, kind, subject in ((other, "post", post), (user, "comment", made), (other, "user", user)):
        network.run(by, MakeReport(by, kind, subject, "spam", "a reason"))
        network.settle()
    decide(network, user, "remove", ("post", post))
    decide(network, other, "hide", ("comment", made))
    network.settle()
    network.import_post(user, f"a{other % 10**15}", network.now - 10**9)
    network.start_imported(user)
    network.import_post(user, f"b{other % 10**15}", network.now - 10**9)
    make_archives(network, user)
    share_with_guests(network, user)
    secure_sign_in(network, user)
    write_messages(network, user, other)
    write_topic(network, user)
    book_seats(network, user, other)
    register_webhook(network, user)
    network.run(user, AcceptTexts(user, 1))
    network.run(user, InviteAsMember(user, network.now + 10**9, "", 9))
    expected = ImportAccount(f"pupil{other % 1000}", "", bytes(16), "7a", user, network.now + 10**9)
    pupil = network.run(user, expected, ImportedAccount).user
    network.run(pupil, DeleteAccount(pupil))


def write_messages(network, user, other):
    """Have two people write to each other, alone and in a group, so that all rows of messages exist."""
    photo = network.ready_medium(user)
    conversation = network.run(user, OpenConversation(user, other, 0), int)
    network.settle()
    sent = network.run(conversation, SendMessage(user, conversation, "Hello", (photo,)), Sent)
    network.run(conversation, SendMessage(other, conversation, "Hello, too"), Sent)
    network.run(conversation, MarkMessage(other, conversation, sent.message, True, True))
    network.run(conversation, DeleteMessage(other, conversation, sent.message, False))
    network.run(user, SetMessaging(user, True))
    network.run(other, ReportMessage(other, conversation, sent.message, "spam", ""))
    covered = network.run(conversation, SendMessage(user, conversation, "Look"), Sent).message
    network.run(other, ReportMessage(other, conversation, covered, "nudity", ""))
    network.settle()
    decide(network, user, "sensitive", ("message", covered))
    group = network.run(user, CreateGroup(user, (other,), "Family", 0), int)
    network.settle()
    network.run(group, SendMessage(other, group, "Hello, both"))
    network.run(group, RemoveMember(other, group, other))
    network.settle()


def write_topic(network, user):
    """Write two batches to a topic, the first of which is in a segment."""
    everybody = TopicSettings("members", "members", (), (), 10**9, 10**9, False)
    topic = network.run(user, CreateTopic(user, f"events-{network.now}", "", 1, everybody, 100), int)
    network.settle()
    log = log_id(topic, 0)
    for sequence in (0, 2):
        network.run(log, AppendBatch(log, user, 2, 1, b"records", None, Sequence(1, 0, sequence)), Appended)
    blob = network.picture()
    network.store_blob(blob, PROVISIONAL | 9, user)
    network.run(log, SealSegment(log, 0, 1, 7, Segment(2, 1, 1, 7, blob, PROVISIONAL | 9, (), (), ())))
    blob = network.picture()
    network.store_blob(blob, PROVISIONAL | 6, user)
    network.run(topic, AddTopicFile(user, topic, blob, 1000, PROVISIONAL | 6), int)
    joined = network.run(user, JoinGroup(user, topic, "events", "readers", 1, "one", 60_000, ()), Joined)
    commit = CommitOffsets(user, joined.group, str(joined.member), joined.epoch, (LogOffset(topic, 0, 1),))
    network.run(user, commit)
    protocols = (Protocol("range", b"wishes"),)
    network.run(user, JoinKafkaGroup(user, "kafka", "one", "", "", 9000, 9000, "consumer", protocols), int)
    queue = network.run(user, OpenQueue(user, topic, "events", "workers", ()), int)
    take = TakeRecords(user, queue, 2, 60_000, 5, (Available(0, 0, 4),))
    first, _ = network.run(user, take, tuple[Taken, ...])
    held = Held(first.log, first.offset, first.at_ms)
    network.run(user, FinishRecords(user, queue, (held,), "retry"))


def book_seats(network, user, other):
    """Create events with all that people do there: book, wait, and take part in a draw."""
    box = Box(network, user, plan=(PlanRow("A", ("1", "2")),))
    box.reserve(other, 2)
    box.reserve(user, waits=True)
    box.ask(box.request(user))
    Box(network, user, starts_ms=network.now + 10**7).run(StartReminders())
    Box(network, user, sale="draw", opens_ms=network.now + 10**7)
    drawn = Box(network, user, sale="draw", opens_ms=network.now + 100)
    for one in (user, other):
        drawn.ask(drawn.request(one, at_us=0))
    drawn.give()
    network.now += 100
    network.run(drawn.id, HoldDraw(drawn.id, SECRET))
    network.settle()


def register_webhook(network, user):
    """Register a webhook with a record that could not be delivered."""
    url, positions = "https://bot.example/", (1,) * 256
    hook = network.run(user, CreateWebhook(user, url, "network", 0, positions, (), (), "", 100), int)
    state, result = (
        WebhookState(0, 0, positions, 1, 1, 0, 0),
        Result(1, "msg_1", "liked", "retry", 500, "", 9),
    )
    waiting = ((3, 7, Undelivered(1, 1, 1, 1)),)
    assert network.run(user, SaveDeliveries(user, hook, state, (result,), waiting, (), ()), bool)


def share_with_guests(network, user):
    """Create a link, and a photo that a guest added with it. Returns the post."""
    post = network.post(user)
    network.run(user, ClaimSpace(user, ((network.picture(), 1000),), 10**12))  # of an upload that fails
    link = network.run(user, MakeGuestLink(user, post, 0, "", True, True, False), int)
    blob = network.picture()
    network.store_blob(blob, PROVISIONAL | 8, user)
    network.run(user, AddGuestPhoto(user, link, "Eve", blob, JPEG, 1000, PROVISIONAL | 8))
    return post


def make_archives(network, user):
    """Create a finished archive, and one that is being made."""
    for is_finished in (True, False):
        archive = network.run(user, archives.RequestArchive(user, "own", "en"), int)
        network.run(user, linked_posts.AddLinkedPost(user, b"m" * 16, "", b"{}"))
        network.run(user, archives.RecordChecksums(user, archive, 0, b"x" * 36, 1))
        if is_finished:
            plan = network.picture()
            network.store_blob(plan, PROVISIONAL | 7, user)
            command = archives.FinishArchive(user, archive, plan, PROVISIONAL | 7, 900, 5000, 1, 1, 10**9)
            network.run(user, command)


def secure_sign_in(network, user):
    add_app(network, user)
    with_app(network, user, 200)
    add_passkey(network, user)
    confirm(network, user)
    network.run(user, StartWeeklyMail(user, "en"))
    network.run(user, MakeRecoveryLink(user, True))
    mail_of(network, user, "failed")
    network.run(user, QueueMail(user, "ada@example.org", LETTER, 10**9))


@pytest.mark.parametrize("settled", [False, True])
def test_deleted_accounts_leave_no_rows(settled, monkeypatch):
    monkeypatch.setattr(list_commands, "LONG_LIST_MIN", 2)
    monkeypatch.setattr(space_sums, "SUM_MEDIA", 5)
    network = MediaNetwork()
    network.level = Level.VERSION_1_2  # Some rows are written only before an upgrade, or during it.
    written = kinds_written(network)
    command = SignUp("Anna", "Anna", "$", b"h" * 32, network.now + 10**9)
    anna = network.run_in(5, command, SignedUp).user
    ben, carl = network.sign_up("ben", 6), network.sign_up("carl", 5)
    dora, emil = network.sign_up("dora", 7, private=True), network.sign_up("emil", 5)
    create_every_kind_of_row(network, anna, ben)
    network.level = Level.VERSION_1_3
    for fill in (FillAgendas(), FillAwards(), FillReactionSpans(), FillShelves()):
        for partition in (0, 5, 6):
            network.run_in(partition, fill)
    create_every_kind_of_row(network, anna, carl)
    hand_album_over(network, carl, anna, ben)
    fill_trash(network, anna)
    album = network.run(anna, CreateFolderAlbum(anna, AlbumChoices("Club"), anna, bytes(16), 0), int)
    network.run(anna, CreateFolderAlbum(anna, AlbumChoices("May", parent=album), album, bytes(16), 0))
    network.run(anna, AddFolderFile(anna, album, 1, 1, AlbumPhotoMore(), bytes(16), ""))
    network.level = Level.VERSION_1_4
    network.run(anna, NoteFirstWrite(anna))
    trash_a_photo_of(network, anna, post := network.post(anna))
    network.run(anna, MakeUploads(anna, (network.row(post).media[0].media,)))
    listed = ImportAccount("listed", "", bytes(16), "7a", 0, network.now + 10**9)
    pupil = network.run(anna, listed, ImportedAccount).user
    network.run(pupil, ResetPassword(pupil, "hash"))  # ends the card
    network.run(pupil, DeleteAccount(pupil))
    network.run(dora, Follow(dora, anna))
    network.run(anna, BlockUser(anna, emil))
    network.run(emil, BlockUser(emil, anna))
    network.run(anna, UpdateProfile(anna, bio="remembered"), scope=anna)
    if settled:
        network.settle()
        network.check_graph([anna, ben, carl, dora, emil])
    network.run(anna, DeleteAccount(anna), scope=anna)
    assert not account_access(network.rows, anna, ben).account
    network.settle()
    network.check_graph([ben, carl, dora, emil], gone=[anna])
    network.check()
    assert [
        key.name for key, _ in NAMES.scan(network.rows, 5) if key.name == "anna"
    ]  # the name stays reserved
    delay_trash(network, ben)
    for user in (ben, carl, dora, emil):
        network.run(user, DeleteAccount(user))
    network.settle()
    network.collect_all()
    assert network.leftovers() == set()
    names = {table.key.__name__ for table in EVERY_TABLE} - KEPT_AFTER_DELETION
    assert names <= {key.__name__ for key in written}, (
        "`create_every_kind_of_row` does not write some kind of row"
    )


def test_a_deleted_post_leaves_no_row_that_names_it():
    network = MediaNetwork()
    written = kinds_written(network)
    ada, ben = network.sign_up("ada"), network.sign_up("ben")
    post = share_with_guests(network, ada)
    for user in (ada, ben):
        network.run(post, likes.Like(user, post))
        made = network.run(
            post, comments.AddComment(user, post, "well seen", audience="followers"), comments.Added
        ).comment
    network.run(post, comments.AddComment(ben, post, "so did I", None, made, (ada,)), comments.Added)
    network.run(
        post, EditPost(ada, post, "@ben", (), None, (), None, Choices(mentions=(ben,), is_covered=True))
    )
    trash_a_photo_of(network, ada, reposted := network.post(ada))
    network.run(ben, Repost(ben, reposted))
    network.settle()
    tags = (PersonTag(ben, network.row(post).media[0].media, 5, 5),)
    for version in (tags, (), tags):  # a tag that has moved has further rows
        network.run(post, TagPeople(ada, post, version))
    network.run(post, LikeComment(ada, made, True))
    network.run(post, SetPostSwitches(ada, post, True, None))
    decide(network, ben, "hide", ("comment", made))
    album = network.run(ada, CreateAlbum(ada, AlbumChoices(title="Walk")))
    upload, _ = offer(network, ada, network.run(ada, MakeFullAlbumLink(ada, album, 0, "", True, False)))
    [unused] = network.run(ada, MakeUploads(ada, (network.row(reposted).media[0].media,)), list[Step])
    show = Show(network, ben)
    entered = show.report(ben, show.enter(ada))
    network.settle()
    of_posts = {table.key for table in EVERY_TABLE if table.key.prefix(0)[2] == POST_ROWS}
    assert of_posts <= written, "this test does not write some kind of row"
    network.delete(ada, post)
    network.delete(ada, reposted)
    network.delete(ada, upload)
    network.delete(ada, entered)
    network.delete(ada, unused.post)
    network.settle()
    assert not all_entries(network.rows, show.id)
    assert all(bytes.fromhex(key)[2] != POST_ROWS for key, _ in rows_with(network.rows, entered))
    assert not any(rows_with(network.rows, deleted) for deleted in (post, upload, unused.post))
    # The reposter's list and the notification keep the id, and are checked against the post when they are
    # read.
    assert all(bytes.fromhex(key)[2] != POST_ROWS for key, _ in rows_with(network.rows, reposted))


def test_a_deleted_account_is_hidden_and_cannot_act_at_once():
    network = SocialNetwork()
    anna, ben = network.sign_up("anna"), network.sign_up("ben")
    network.run(anna, DeleteAccount(anna))
    refused("not_found", user_view, network.rows, anna, ben, avatar_url)
    refused("not_found", network.run, anna, Follow(anna, ben))
    refused("unauthenticated", network.run, anna, UpdateProfile(anna, bio="x"))
    refused("unauthenticated", network.run, anna, BlockUser(anna, ben))
    account = USERS.get(network.rows, USERS.key(anna))
    assert (account.username, account.display_name, account.bio, account.avatar) == ("", "", "", None)


def test_a_repeated_deletion_changes_nothing():
    network = SocialNetwork()
    anna = network.sign_up("anna")
    for _ in range(3):
        network.run(anna, DeleteAccount(anna))
    assert len(network.working_partitions()) == 1
    network.settle()
    network.run(anna, DeleteAccount(anna))
    network.run(anna + 1, DeleteAccount(anna + 1))
    assert not network.working_partitions()


@pytest.mark.slow
def test_an_account_with_many_followers_is_deleted_in_limited_pieces():
    """The account has 500 followers and follows 500 users. The partition asserts the limit of each apply, and
    other commands can run between the pieces."""
    network = SocialNetwork()
    anna = network.sign_up("anna", 1)
    others = [network.sign_up(f"other{i}") for i in range(500)]
    for other in others:
        network.run(anna, Follow(anna, other))
        network.run(other, Follow(other, anna))
    network.settle()
    network.run(anna, DeleteAccount(anna))
    pieces = 0
    while network.working_partitions():
        network.continue_work(1)
        pieces += 1
    assert pieces == 3 + 3 + len(STAGES) - 2
    network.settle()
    network.check_graph(others, gone=[anna])


def test_no_piece_of_a_deletion_comes_near_the_limit(monkeypatch):
    network = SocialNetwork()
    anna = network.sign_up("anna", 1)
    for i in range(200):
        other = network.sign_up(f"other{i}")
        network.run(anna, Follow(anna, other))
    network.settle()
    most = []
    changed = Overlay.changed.fget
    monkeypatch.setattr(Overlay, "changed", property(lambda rows: most.append(changed(rows)) or most[-1]))
    network.run(anna, DeleteAccount(anna))
    network.settle()
    assert 200 < max(most) < ROWS_PER_APPLY_MAX * 0.6


# --- races: in each order in which the messages of both directions can arrive --------------------------
def accept(network, anna, ben):
    network.run(anna, UpdateProfile(anna, private=True))
    network.run(anna, Follow(anna, ben))
    network.settle()
    network.run(anna, Accept(anna, ben))


UNDER_WAY = {
    "follow": lambda network, a, b: network.run(a, Follow(a, b)),
    "unfollow": lambda network, a, b: (network.run(a, Follow(a, b)), network.run(a, Unfollow(a, b))),
    "accept": accept,
    "block": lambda network, a, b: network.run(a, BlockUser(a, b)),
    "block by the other": lambda network, a, b: network.run(b, BlockUser(b, a)),
}


@pytest.mark.parametrize("who", ["a", "b", "both"])
@pytest.mark.parametrize("under_way", UNDER_WAY.values(), ids=UNDER_WAY)
@pytest.mark.parametrize("first", ["AW", "WA"])
def test_an_account_can_be_deleted_while_messages_are_pending(under_way, who, first):
    """`A` delivers pending messages; `W` completes the work of the deletion."""
    network = SocialNetwork()
    anna, ben = network.sign_up("anna", 1), network.sign_up("ben", 2)
    under_way(network, anna, ben)
    gone = {"a": [anna], "b": [ben], "both": [anna, ben]}[who]
    for user in gone:
        network.run(user, DeleteAccount(user))
    for step in first:
        if step == "A":
            while network.pending_pairs():
                network.deliver(network.pending_pairs()[0])
        while step == "W" and network.working_partitions():
            network.continue_work(network.working_partitions()[0])
    network.settle()
    network.check_graph([user for user in (anna, ben) if user not in gone], gone)


@pytest.mark.parametrize("command", [Follow, Unfollow])
def test_a_command_of_a_deleted_viewer_is_undone(command):
    """The session was checked before the deletion, and the command reaches the author's partition after
    it."""
    network = SocialNetwork()
    anna, ben = network.sign_up("anna", 1), network.sign_up("ben", 2)
    network.run(ben, DeleteAccount(ben))
    network.settle()
    network.run(anna, command(anna, ben))
    network.settle()
    network.check_graph([anna], gone=[ben])
    assert COUNTS.get(network.rows, COUNTS.key(anna)).followers == 0
    assert not list(FOLLOWERS.scan(network.rows, anna))
    assert not list(FOLLOWING.scan(network.rows, ben))
