"""Applies commands that the tests of their features reach rarely or never, so that they can be recorded."""

from cluster.members import meta_rows
from cluster.members.meta import STANDBY_LEVEL, Admit, AdmitStandby, Invite, RaiseLevel, Revoke
from node.blobs.restores import SITE, EndRestore, RequestRestore
from node.features.accounts.commands import SetRole
from node.features.accounts.indexing_commands import SetIndexing, wants_indexing
from node.features.accounts.push_subscription_commands import DEVICES_MAX, Subscribe, subscriptions_of
from node.features.accounts.session_commands import Opened, OpenSession
from node.features.albums.commands import AlbumChoices, CreateAlbum, MakeAlbumLink
from node.features.albums.upload_commands import CreateCaptionedAlbumPost
from node.features.archives.commands import FailArchive, RequestArchive
from node.features.backup_schedule.commands import Schedule, StoreSchedule, read_schedule
from node.features.cdn import commands as cdn
from node.features.certificates import commands as certificates
from node.features.home import upload_commands as own_uploads
from node.features.imports.commands import ImportPicture
from node.features.mastodon.push_commands import SubscribeApp
from node.features.notifications.alert_commands import REMINDER_MS, AlertAdmin
from node.features.offload import commands as offload
from node.features.site import logo_commands
from node.features.topics.state.offsets import DeleteGroup
from node.features.topics.state.queues import OpenQueue
from node.social import blob_references as blobs
from node.social import grids
from node.social.key_generations import EndKeys, ReplaceKeys, generations
from node.social.keys import SITE_PARTITION
from node.social.photo_sizes import LOGO_NAMES
from node.social.repeated_commands import NoteRequest
from node.social.session_details import AppChoices
from node.social.stored_notifications import STORED_NOTIFICATIONS
from tests.cluster.members.test_edge_nodes import BOB, EVE, founded
from tests.node.features.home.test_uploads import stored
from tests.node.social.sign_in_fixture import LETTER, MONTH_MS, confirm, password
from tests.node.social.social_fixture import refused


def notified(network, user):
    network.settle()
    return [row.kind for _, row in STORED_NOTIFICATIONS.scan(network.rows, user)]


class StoredBlob:
    """A blob that one medium uses, with the commands of its partition."""

    def __init__(self, network, owner):
        self.network, self.hash = network, network.new_blob(1, owner)
        self.home = blobs.blob_partition(self.hash)

    def run(self, command, result=None):
        return self.network.run_in(self.home, command, result)

    def begin(self, mover=b"a", is_original=True):
        return self.run(offload.BeginOffload(mover, 7, 9, ((self.hash, is_original),)), offload.Objects)

    @property
    def row(self):
        return blobs.object_of(self.network.rows, self.hash)


def test_the_first_of_two_uploads_that_is_verified_becomes_the_object(network, ann):
    blob = StoredBlob(network, ann)
    first = blob.begin()
    assert not blob.begin(b"b")
    again = blob.begin()
    network.now += offload.RIVAL_MS
    rival = blob.begin(b"b", is_original=False)
    assert blob.run(offload.AbandonUploads(again), offload.Objects) == again
    for objects in (again, first, first, rival):
        blob.run(offload.Offloaded(objects))
    assert blob.row.object == first[0][1]
    assert blob.run(offload.AbandonUploads(first + rival), offload.Objects) == rival
    blob.run(offload.ForgetObjects(again + rival))
    assert not blob.run(offload.BeginOffload(b"a", 7, 9, ((bytes(32), True),)))


def test_an_object_is_dropped_only_while_it_is_in_doubt(network, ann):
    blob = StoredBlob(network, ann)
    objects = blob.begin()
    for command, is_verified in (
        (offload.DoubtObjects, None),
        (offload.Offloaded, True),
        (offload.DropObjects, True),
        (offload.NoteObjects, True),
        (offload.DoubtObjects, False),
        (offload.DoubtObjects, False),
        (offload.DropObjects, None),
        (offload.NoteObjects, None),  # it waits for its deletion
        (offload.ForgetObjects, None),
        (offload.NoteObjects, False),
    ):
        blob.run(command(objects))
        assert (blob.row and bool(blob.row.verified)) == is_verified, command


def test_a_blob_is_collected_soon_together_with_its_object(network, ann):
    blob = StoredBlob(network, ann)
    blob.run(offload.Offloaded(blob.begin()))
    late = blob.begin()
    network.now += blobs.SWEEP_AFTER_MS
    blob.run(blobs.SweepReferences())
    refused("conflict", blob.run, blobs.CollectSoon(blob.hash))
    network.now += blobs.COLLECT_SOON_AFTER_MS
    blob.run(blobs.CollectSoon(blob.hash))
    blob.run(offload.Offloaded(late))
    blob.run(offload.NoteObjects(((bytes(32), late[0][1]),)))
    assert blob.row is None


def test_a_file_that_is_no_longer_public_waits_for_its_purge(network, ann):
    post = network.post(ann)
    network.settle()
    home = blobs.blob_partition(network.medium(ann, network.row(post).media[0].media).variants[0].webp)
    network.run_in(home, cdn.UseCdn())
    network.delete(ann, post)
    network.settle()
    files = tuple((key.since_ms, key.hash) for key, _ in cdn.waiting(network.rows, home))
    network.run_in(home, cdn.Purged(files))
    assert files and not cdn.waiting(network.rows, home)


def test_a_reader_is_notified_of_a_restored_original(network, ann):
    first, second, third = (network.picture() for _ in range(3))
    for reader in (ann, SITE):
        assert all(network.run(ann, RequestRestore(reader, blob, 5)) for blob in (first, first, second))
        for blob, is_ready in ((first, True), (second, False), (third, True)):
            network.run(ann, EndRestore(reader, blob, is_ready))
    assert notified(network, ann) == ["original_ready"]
    accepted = [network.run(ann, RequestRestore(0, blob, 0)) for blob in (first, second, third)]
    assert accepted == [True, True, False]


def test_ended_keys_keep_their_other_purposes(network):
    def run(command):
        network.run_in(SITE_PARTITION, command)
        return [generation.purposes for generation in generations(network.rows).values()]

    both = ("links", "keys")
    assert run(ReplaceKeys(both, b"first", 0, 0)) == [both, both]
    assert run(ReplaceKeys(both, b"ignored", 0, 0, only_if_first=True)) == [both, both]
    assert run(ReplaceKeys(both, b"later", 0, MONTH_MS)) == [both, both, both]
    assert run(EndKeys(("links",))) == [("keys",), both, both]
    assert run(EndKeys(both)) == [both, both]


def test_a_schedule_is_stored_by_the_node_that_read_it_or_holds_its_claim(network):
    claimed, ended = Schedule("a", claim="1", lease_ms=5), Schedule("a", claim="1", last="backup")
    stored = [
        network.run_in(0, StoreSchedule(Schedule(), after))
        for after in (claimed, Schedule("b", claim="2"), ended)
    ]
    assert stored == [True, False, True] and read_schedule(network.rows) == ended


def test_one_node_at_a_time_orders_a_certificate(network, monkeypatch):
    monkeypatch.setattr(certificates, "ROWS_MAX", 2)
    name = b"n" * 16

    def hold(node, attempts, name=name):
        network.run_in(SITE_PARTITION, certificates.HoldOrder(name, "a.example", node, attempts, b"key", "c"))

    def end(node, **result):
        network.run_in(SITE_PARTITION, certificates.EndOrder(name, node, **result))

    refused("conflict", end, "a")
    hold("a", 0)
    hold("a", 0)
    refused("conflict", hold, "b", 0)
    network.now += certificates.LEASE_MS
    hold("b", 0)
    refused("conflict", end, "a", trouble="late")
    end("b", trouble="rejected", retry_after_ms=1000)
    refused("conflict", hold, "a", 0)
    end("a", pem=b"chain")
    for other in (b"o" * 16, b"p" * 16):
        hold("a", 0, other)
    hold("a", 0)  # its row was the longest unused one


def test_a_new_logo_replaces_all_but_the_shown_one(network):
    pictures = tuple((name, name.encode()) for name in LOGO_NAMES)
    shown, replaced, new = (letter * 16 for letter in (b"a", b"b", b"c"))

    def store(version, pictures=pictures):
        network.run_in(SITE_PARTITION, logo_commands.StoreLogo(version, pictures, shown))

    for version in (shown, replaced, new):
        store(version)
    refused("invalid_field", store, b"short")
    refused("invalid_field", store, new, pictures[1:])
    assert {key.version for key, _ in logo_commands.LOGOS.scan(network.rows, SITE_PARTITION)} == {shown, new}


def test_an_added_logo_replaces_all_but_the_kept_ones(network):
    pictures = tuple((name, name.encode()) for name in LOGO_NAMES)
    light, dark, replaced, new = (letter * 16 for letter in (b"a", b"b", b"c", b"d"))
    for version in (light, dark, replaced, new):
        network.run_in(SITE_PARTITION, logo_commands.AddLogo(version, pictures, kept=(light, dark)))
    stored = {key.version for key, _ in logo_commands.LOGOS.scan(network.rows, SITE_PARTITION)}
    assert stored == {light, dark, new}


def test_an_admin_is_alerted_once_for_each_cause_until_the_reminder(network, ann):
    def alert(cause, detail="disk"):
        return network.run(ann, AlertAdmin(ann, "backup_failed", cause, detail, LETTER))

    assert not alert(1)
    network.run(ann, SetRole(ann, "admin"))
    assert [alert(1), alert(1), alert(2, "long " * 1000)] == [True, False, True]
    confirm(network, ann)
    network.now += REMINDER_MS
    assert alert(1)


def test_an_app_subscribes_while_its_session_lasts(network, ann):
    def subscribe(session):
        device = Subscribe(ann, session, f"https://push.example/{session}", b"key", b"auth", "en")
        network.run(ann, SubscribeApp(device, AppChoices(("mention",), "all", True)))

    refused("unauthenticated", subscribe, 1)
    for _ in range(DEVICES_MAX + 1):
        sign_in = OpenSession(ann, password(network, ann), b"h" * 32, network.now + MONTH_MS)
        subscribe(network.run(ann, sign_in, Opened).session)
    assert len(list(subscriptions_of(network.rows, ann))) == DEVICES_MAX


def test_an_author_refuses_and_allows_indexing(network, ann):
    for is_allowed in (False, True):
        network.run(ann, SetIndexing(ann, is_allowed))
        assert wants_indexing(network.rows, ann) == is_allowed
    refused("unauthenticated", network.run, ann, SetIndexing(ann + 1, False))


def test_only_the_owner_makes_a_link_to_an_album(network, ann, bob):
    album = network.run(ann, CreateAlbum(ann, AlbumChoices(title="Walk")))
    refused("not_found", network.run, bob, MakeAlbumLink(bob, album, 0, ""))
    refused("forbidden", network.run, ann, MakeAlbumLink(bob, album, 0, ""))
    assert network.run(ann, MakeAlbumLink(ann, album, network.now + MONTH_MS, "$argon2id$"))


def test_a_failed_archive_makes_way_for_another(network, ann):
    archive = network.run(ann, RequestArchive(ann, "own", "en"))
    network.run(ann, FailArchive(ann, archive, "the disk is full " * 100))
    refused("not_found", network.run, ann, FailArchive(ann, archive, "again"))
    assert network.run(ann, RequestArchive(ann, "own", "en")) != archive


def test_an_imported_profile_picture_gets_a_job(network, ann):
    assert network.job(network.run(ann, ImportPicture(ann, network.imported_file(ann))))
    refused("unauthenticated", network.run, ann, ImportPicture(ann + 1, network.imported_file(ann)))


def test_a_group_is_deleted_once_and_by_its_owner(network, ann, bob):
    queue = network.run(ann, OpenQueue(ann, 77, "photos", "resize", ()))
    refused("not_found", network.run, ann, DeleteGroup(bob, queue))
    network.run(ann, DeleteGroup(ann, queue))
    network.settle()
    refused("not_found", network.run, ann, DeleteGroup(ann, queue))


def test_a_noted_request_leaves_only_its_result(network, ann):
    before = network.everything()
    network.run(ann, NoteRequest(ann))
    assert network.everything() == before
    network.run(ann, NoteRequest(ann), scope=ann)
    assert network.everything() != before


def test_a_standby_needs_its_level_and_stays_a_standby():
    group = founded(STANDBY_LEVEL - 1)

    def admit(command, node):
        return group.do(command(node, b"h" * 32, node, "host:1", "", is_edge=True))

    for node in (BOB, EVE):
        group.do(Invite(node, b"h" * 32, group.now + 1000))
    assert admit(AdmitStandby, EVE) == "level_too_low"
    group.do(RaiseLevel(STANDBY_LEVEL))
    assert [admit(AdmitStandby, EVE), admit(AdmitStandby, EVE), admit(Admit, BOB)] == ["ok"] * 3
    assert [admit(Admit, EVE), admit(AdmitStandby, BOB)] == ["conflict"] * 2
    assert meta_rows.was_standby(group.rows, EVE)
    assert group.do(Revoke(EVE)) == "ok" and not meta_rows.was_standby(group.rows, EVE)


def test_an_upload_has_its_caption(network, ann):
    blob = network.picture()
    network.store_blob(blob, 77, ann)
    command = CreateCaptionedAlbumPost(ann, blob, "image/jpeg", 1000, 77, "", "#lake", ("lake",), ())
    post, _ = network.run(ann, command)
    assert (network.row(post).caption, network.row(post).hashtags) == ("#lake", ("lake",))


def test_work_moves_the_rest_of_earlier_uploads(network, ann, monkeypatch):
    monkeypatch.setattr(own_uploads, "POSTS_PER_PIECE", 1)
    level, network.level = network.level, 10
    posts = {stored(network, ann), stored(network, ann)}
    network.level = level
    network.run(ann, own_uploads.SetUploadsApart())
    network.settle()
    assert {post for _, post in grids.upload_places(network.rows, ann, grids.TOP)} == posts
