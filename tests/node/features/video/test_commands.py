"""The commands for videos: progress, repetition, failure, deletion, captions, and who may see the files."""

import pytest

from node.features.accounts.commands import UpdateProfile
from node.features.video import commands as videos
from node.features.video import views
from node.social.encodings import PIECES_PER_APPLY, WHOLE_STEP, encoding, recorded_pieces
from node.social.keys import CountsKey
from node.social.media import blob_visibility
from node.social.media_jobs import DropFailed, RetryFailed, failed_job
from node.social.records import COUNTS, Caption, Rendition, VideoStep
from storage.ids import partition_of
from tests.node.social.media_fixture import MediaNetwork
from tests.node.social.social_fixture import refused

SOUND = VideoStep("streams", (), 1, 1)
SMALL = VideoStep("sizes", ((640, 360),), 3, 6)
BOTH = VideoStep("sizes", ((640, 360), (1280, 720)), 1, 3)


@pytest.fixture
def network():
    return MediaNetwork()


def shown(network, made):
    return network.row(made.post).more.media[0].video


def finish(network, owner, media_id, step, sizes=0, sound=False):
    renditions = tuple(Rendition(network.new_blob(media_id, owner), 640, 360) for _ in range(sizes))
    heard = network.new_blob(media_id, owner) if sound else b""
    network.run(media_id, videos.FinishStep(media_id, step, renditions, heard, b"", 0))
    return renditions


def test_a_video_is_published_with_its_poster_and_completed_step_by_step(network):
    ada = network.sign_up("ada")
    made = network.begin_video(ada, (SOUND, SMALL))
    media_id = made.media[0]
    assert network.row(made.post).status == "complete" and shown(network, made).progress == 0
    finish(network, ada, media_id, 0, sound=True)
    assert shown(network, made).sound and shown(network, made).progress == 14
    for piece in (2, 0, 1):
        network.record_piece(ada, media_id, 1, piece)
    assert sorted(recorded_pieces(network.rows, media_id, 1)) == [0, 1, 2]
    assert shown(network, made).progress == 99
    network.settle()
    network.check()
    (rendition,) = finish(network, ada, media_id, 1, sizes=1)
    assert shown(network, made).renditions == (rendition,) and shown(network, made).progress is None
    assert encoding(network.rows, media_id) is None
    network.settle()
    assert not recorded_pieces(network.rows, media_id, 1)
    network.check()
    network.delete(ada, made.post)
    network.settle()
    network.check()
    network.collect_all()
    assert "BlobKey" not in network.leftovers()


def test_pieces_and_steps_are_recorded_once(network):
    ada = network.sign_up("ada")
    media_id = network.begin_video(ada, (SMALL, BOTH)).media[0]
    blobs = network.record_piece(ada, media_id, 0, 1)
    again = videos.RecordPiece(media_id, 0, 1, (network.new_blob(media_id, ada),))
    assert network.run(media_id, again, bool) is False
    assert recorded_pieces(network.rows, media_id, 0) == {1: blobs}
    refused("invalid_field", network.run, media_id, videos.RecordPiece(media_id, 0, 3, blobs), bool)
    refused("invalid_field", network.run, media_id, videos.RecordPiece(media_id, 0, 2, ()), bool)
    finish(network, ada, media_id, 0, sizes=1)
    refused("stale_attempt", finish, network, ada, media_id, 0)
    refused("stale_attempt", network.run, media_id, videos.RecordPiece(media_id, 0, 2, blobs), bool)
    finish(network, ada, media_id, 1, sizes=2)
    refused("not_found", finish, network, ada, media_id, 1)
    refused("not_found", network.run, media_id, videos.FailStep(media_id, 1, "late"))


def test_the_first_pieces_of_a_short_video_can_be_played(network):
    ada = network.sign_up("ada")
    first, idle = VideoStep("first", ((640, 360),), 3, 2), VideoStep("idle", ((1920, 1080),), 1, 5)
    made = network.begin_video(ada, (first, SMALL, idle))
    media_id = made.media[0]
    network.record_piece(ada, media_id, 0, 1)
    assert shown(network, made).early is None
    network.record_piece(ada, media_id, 0, 0)
    assert shown(network, made).early == (640, 360)
    fail(network, media_id, 0, WHOLE_STEP, again=True)
    assert shown(network, made).early is None
    network.record_piece(ada, media_id, 1, 0)
    assert shown(network, made).early == (640, 360)
    finish(network, ada, media_id, 1, sizes=1)
    assert shown(network, made).early is None and shown(network, made).progress == 25
    finish(network, ada, media_id, 2, sizes=1)
    assert shown(network, made).progress is None, "nobody waits for what idle nodes make"
    network.record_piece(ada, media_id, 3, 0)
    assert shown(network, made).progress is None
    finish(network, ada, media_id, 3, sizes=1)
    assert len(shown(network, made).renditions) == 3 and encoding(network.rows, media_id) is None
    network.settle()
    network.check()


def begin_again(network, owner, media_id, size=None):
    original = network.medium(owner, media_id).original
    variants = network.variants(media_id, owner, original)
    command = videos.RemakeVideo(owner, media_id, original, "L0", variants, 2, (SOUND, SMALL), size)
    network.run(media_id, command)


def test_a_video_that_is_made_again_gets_its_cropped_size(network):
    ada = network.sign_up("ada")
    media_id = network.begin_video(ada, (SMALL,)).media[0]
    finish(network, ada, media_id, 0, sizes=1)
    begin_again(network, ada, media_id, (180, 170))
    medium = network.medium(ada, media_id)
    assert (medium.width, medium.height) == (180, 170)
    network.settle()
    network.check()


@pytest.mark.parametrize("ends", ["complete", "failed", "deleted"])
def test_a_video_that_is_made_again_shows_its_old_files_until_all_new_ones_exist(network, ends):
    ada = network.sign_up("ada")
    made = network.begin_video(ada, (SMALL,))
    media_id = made.media[0]
    refused("conflict", begin_again, network, ada, media_id)
    finish(network, ada, media_id, 0, sizes=1)
    old = shown(network, made)
    begin_again(network, ada, media_id)
    finish(network, ada, media_id, 0, sound=True)
    network.record_piece(ada, media_id, 1, 0)
    assert shown(network, made) == old
    network.settle()
    network.check()
    if ends == "deleted":
        network.delete(ada, made.post)
    elif ends == "failed":
        fail(network, media_id, 1, 0, tries_max=1)
        assert shown(network, made) == old
        assert failed_job(network.rows, partition_of(media_id), media_id) is None
    else:
        (rendition,) = finish(network, ada, media_id, 1, sizes=1)
        new = shown(network, made)
        assert (new.renditions, new.settings, new.progress) == ((rendition,), 2, None)
        assert new.sound and new.preview == old.preview and new.remake is None
    assert encoding(network.rows, media_id) is None
    network.settle()
    network.check()
    network.collect_all()
    network.check()
    if ends == "deleted":
        assert "BlobKey" not in network.leftovers()


def fail(network, media_id, step, piece, **options):
    network.run(media_id, videos.FailStep(media_id, step, "/srv/x: it broke", piece=piece, **options))


@pytest.mark.parametrize(
    ("level", "reason", "is_told"),
    [
        (11, "This video cannot be decoded.", True),
        (10, "This video cannot be decoded.", False),
        (11, "/srv/x", False),
    ],
)
def test_the_author_learns_why_no_size_can_be_made(network, level, reason, is_told):
    network.level = level
    made = network.begin_video(network.sign_up("ada"), (SMALL,))
    network.run(made.media[0], videos.FailStep(made.media[0], 0, reason, tries_max=1))
    assert shown(network, made).failure == (reason if is_told else videos.FAILURE)


def test_a_piece_that_fails_too_often_ends_the_encoding_until_an_admin_retries_it(network):
    ada = network.sign_up("ada")
    made = network.begin_video(ada, (SMALL, BOTH))
    media_id = made.media[0]
    (rendition,) = finish(network, ada, media_id, 0, sizes=1)
    network.record_piece(ada, media_id, 1, 0, sizes=2)
    for _ in range(3):
        fail(network, media_id, 1, 0)
    assert encoding(network.rows, media_id) is None
    video = shown(network, made)
    assert (video.renditions, video.progress, video.failure) == ((rendition,), None, videos.FAILURE)
    assert failed_job(network.rows, partition_of(media_id), media_id).reason == "/srv/x: it broke"
    network.settle()
    network.check()
    network.run(media_id, RetryFailed(media_id))
    assert (shown(network, made).progress, shown(network, made).failure) == (0, "")
    network.check()
    network.record_piece(ada, media_id, 2, 0, sizes=2)
    finish(network, ada, media_id, 2, sizes=2)
    assert len(shown(network, made).renditions) == 3 and shown(network, made).progress is None
    network.settle()
    network.check()


@pytest.mark.parametrize("is_dropped", [True, False])
def test_nothing_is_left_of_a_deleted_video_whose_encoding_failed(network, is_dropped):
    ada = network.sign_up("ada")
    made = network.begin_video(ada, (SMALL, BOTH))
    fail(network, made.media[0], 0, 1, tries_max=1)
    if is_dropped:
        network.run(made.media[0], DropFailed(made.media[0]))
        refused("not_found", network.run, made.media[0], RetryFailed(made.media[0]))
    network.delete(ada, made.post)
    network.settle()
    network.check()
    network.collect_all()
    assert not {"BlobKey", "FailedEncodingKey", "FailedJobKey"} & set(network.leftovers())


def test_failures_of_different_pieces_do_not_add_up(network):
    ada = network.sign_up("ada")
    media_id = network.begin_video(ada, (SMALL, BOTH)).media[0]
    for piece in (0, 1, 2, 0, 1, 2):
        fail(network, media_id, 0, piece)
    network.record_piece(ada, media_id, 0, 1)
    assert encoding(network.rows, media_id).failures == (0, 2, 0, 2)


def test_pieces_that_do_not_fit_together_are_made_again_once_on_one_node(network):
    ada = network.sign_up("ada")
    media_id = network.begin_video(ada, (SMALL, BOTH)).media[0]
    network.record_piece(ada, media_id, 0, 0)
    fail(network, media_id, 0, WHOLE_STEP, again=True)
    now = encoding(network.rows, media_id)
    assert (now.step, now.recorded, now.steps[1:]) == (1, 0, (SMALL, BOTH)) and now.is_on_one_node
    network.settle()
    network.check()
    network.record_piece(ada, media_id, 1, 0)
    network.settle()
    network.check()
    fail(network, media_id, 1, WHOLE_STEP, again=True)
    assert encoding(network.rows, media_id) is None


@pytest.mark.slow
def test_the_pieces_of_a_long_video_are_released_in_limited_steps(network):
    ada = network.sign_up("ada")
    pieces = 2 * PIECES_PER_APPLY + 1
    made = network.begin_video(ada, (VideoStep("sizes", ((640, 360),), pieces, 1), BOTH))
    for piece in range(pieces):
        network.record_piece(ada, made.media[0], 0, piece)
    finish(network, ada, made.media[0], 0, sizes=1)
    network.record_piece(ada, made.media[0], 1, 0, sizes=2)
    network.settle()
    network.check()
    assert list(recorded_pieces(network.rows, made.media[0], 1)) == [0]


def test_the_files_of_a_private_account_are_not_public(network):
    ada = network.sign_up("ada")
    media_id = network.begin_video(ada, (SMALL,)).media[0]
    finish(network, ada, media_id, 0, sizes=1)
    original = network.medium(ada, media_id).original
    public = blob_visibility(network.medium(ada, media_id))
    assert {blob for blob, is_public in public.items() if not is_public} == {original}
    network.run(ada, UpdateProfile(ada, private=True))
    network.settle()
    assert not any(blob_visibility(network.medium(ada, media_id)).values())
    network.check()


def test_captions_are_added_replaced_and_removed(network):
    ada, ben = network.sign_up("ada"), network.sign_up("ben")
    made = network.begin_video(ada, ())
    media_id = made.media[0]

    def add(owner, language, label="Deutsch"):
        provisional = 1 << 63 | 7
        blob = network.picture()
        network.store_blob(blob, provisional, ada)
        caption = Caption(language, label, blob)
        network.run(owner, videos.SetCaption(owner, media_id, caption, provisional, len(label)))
        return caption

    def used():
        return COUNTS.get(network.rows, CountsKey(ada)).uploads

    before = used()
    german, french = add(ada, "de"), add(ada, "fr", "Français")
    assert shown(network, made).captions == (german, french)
    german = add(ada, "de", "Deutsch (Schweiz)")
    assert shown(network, made).captions == (german, french)
    refused("not_found", add, ben, "de")
    refused("not_found", network.run, ada, videos.RemoveCaption(ada, media_id, "it"))
    network.run(ada, videos.RemoveCaption(ada, media_id, "fr"))
    assert shown(network, made).captions == (german,)
    assert used() == before + len(german.label)
    photo = network.ready_medium(ada)
    refused("conflict", network.run, ada, videos.RemoveCaption(ada, photo, "de"))
    network.settle()
    network.collect_all()
    network.check()


def test_running_encodings_hide_no_failed_one_from_admins(network, monkeypatch):
    monkeypatch.setattr(views, "JOBS_MAX", 2)
    ada = network.sign_up("ada")
    failed, *running = [network.begin_video(ada, (SOUND,)).media[0] for _ in range(4)]
    network.run(failed, videos.FailStep(failed, 0, "damaged", tries_max=1))
    listed = views.view_jobs(network.rows, 8)
    assert [int(job.media_id) for job in listed.jobs] == [*running[:2], failed] and listed.has_more
