"""Uploads: every state of a medium with every event."""

import pytest

from node.features.accounts.commands import UpdateProfile
from node.features.media import upload_commands as uploads
from node.features.media.upload_commands import UPLOAD_PROMISE_MS, ExpireUploads, PromiseUpload, StoreUpload
from node.social.media import ALT_MAX
from storage.ids import partition_of
from tests.node.social.media_fixture import JPEG, MediaNetwork
from tests.node.social.social_fixture import refused

FIRST, OTHER = b"\x01" * 32, b"\x02" * 32


@pytest.fixture
def network():
    network = MediaNetwork()
    network.store_blob(FIRST, 1 << 40, 1)
    return network


@pytest.fixture
def ann(network):
    return network.sign_up("ann")


def bring_to(network, ann, state):
    """Create a medium in this state. If it has content, that is FIRST."""
    if state == "absent":
        return ann
    if state == "lapsed":
        media_id = network.promise_post(ann).media
    else:
        media_id = network.promise(ann).media
    if state in ("over", "lapsed"):
        network.now += UPLOAD_PROMISE_MS
    if state == "lapsed":
        network.run(ann, ExpireUploads())
    if state in ("stored", "ready", "failed"):
        network.store(ann, media_id, FIRST)
    if state == "ready":
        network.make_ready(media_id)
    if state == "failed":
        network.fail_all_attempts(media_id)
    return media_id


def events(ann, media_id):
    return {
        "bytes": StoreUpload(ann, media_id, FIRST, 1000, JPEG),
        "other bytes": StoreUpload(ann, media_id, OTHER, 1000, JPEG),
        "other size": StoreUpload(ann, media_id, FIRST, 999, JPEG),
        "other type": StoreUpload(ann, media_id, FIRST, 1000, "image/png"),
    }


STATES = ("absent", "awaiting", "over", "lapsed", "stored", "ready", "failed")
N, E, M, C = "not_found", "upload_expired", "upload_mismatch", "conflict"
SIZE = "size_mismatch"
# The code of the refusal for each event and state; None means success.
TABLE = {
    "bytes": (N, None, E, E, None, None, None),
    "other bytes": (N, None, E, E, M, M, M),
    "other size": (N, SIZE, E, E, None, None, None),  # the content is known, and it has only one size
    "other type": (N, None, E, E, None, None, None),
    "in an album": ("invalid_field", None, None, C, None, None, C),
    "as avatar": ("invalid_field", C, C, "invalid_media", C, None, "invalid_media"),
}


@pytest.mark.parametrize("event", TABLE)
@pytest.mark.parametrize("state", STATES)
def test_every_state_with_every_event(network, ann, state, event):
    media_id = bring_to(network, ann, state)
    if event == "in an album":
        run, arguments = network.album, (ann, media_id)
    elif event == "as avatar":
        run, arguments = network.run, (ann, UpdateProfile(ann, avatar_media=media_id))
    else:
        run, arguments = network.run, (ann, events(ann, media_id)[event])
    before = network.everything()
    want = TABLE[event][STATES.index(state)]
    if want:
        refused(want, run, *arguments)
        assert network.everything() == before
    else:
        run(*arguments)


def test_below_level_2_the_bytes_must_have_the_declared_type(network, ann):
    media_id = network.promise(ann).media
    network.level = 1
    refused("type_mismatch", network.run, ann, StoreUpload(ann, media_id, FIRST, 1000, "image/png"))


@pytest.mark.parametrize("state", ["stored", "ready", "failed"])
def test_a_repeated_upload_of_the_same_content_changes_nothing(network, ann, state):
    media_id = bring_to(network, ann, state)
    before = network.everything()
    answer = network.run(ann, events(ann, media_id)["bytes"], uploads.Stored)
    assert answer == uploads.Stored(media_id, 1000, FIRST)
    assert network.everything() == before


def test_a_promised_upload_has_an_expiry_time(network, ann):
    promised = network.promise(ann)
    assert promised.expires_ms == network.now + UPLOAD_PROMISE_MS
    assert partition_of(promised.media) == partition_of(ann)
    assert uploads.next_expiry_ms(network.rows, partition_of(ann)) == promised.expires_ms


@pytest.mark.parametrize(
    ("change", "code"),
    [
        ({"mime": "text/html"}, "unsupported_media"),
        ({"size": 0}, "invalid_field"),
        ({"size": -5}, "invalid_field"),
        ({"alt": "a" * (ALT_MAX + 1)}, "invalid_field"),
        ({"alt": "a\0"}, "invalid_field"),
    ],
)
def test_invalid_promises_are_refused(network, ann, change, code):
    fields = {"owner": ann, "mime": JPEG, "size": 10, "alt": ""} | change
    refused(code, network.run, ann, PromiseUpload(**fields))


def test_only_active_accounts_can_promise_an_upload(network, ann):
    refused("unauthenticated", network.run, ann, PromiseUpload(ann + 1, JPEG, 1, ""))


def test_expired_promises_are_deleted_or_fail_their_post(network, ann):
    alone = network.promise(ann).media
    promised = network.promise_post(ann)
    network.now += UPLOAD_PROMISE_MS - 10
    late = network.promise(ann).media
    assert network.run(ann, ExpireUploads(), uploads.Expired).count == 0
    network.now += 10
    assert network.run(ann, ExpireUploads(), uploads.Expired).count == 2
    assert network.medium(ann, alone) is None
    assert network.medium(ann, late).state == "awaiting"
    post = network.row(promised.post)
    assert (post.status, post.failure) == (
        "failed",
        f"medium {promised.media}: its bytes did not come in time",
    )
    network.settle()
    network.check()
    network.delete(ann, promised.post)
    network.settle()
    assert network.medium(ann, promised.media) is None


def test_promises_expire_in_limited_steps(network, ann):
    for _ in range(uploads.EXPIRED_AT_ONCE_MAX + 1):
        network.promise_post(ann)
    network.now += UPLOAD_PROMISE_MS
    assert network.run(ann, ExpireUploads(), uploads.Expired).count == uploads.EXPIRED_AT_ONCE_MAX
    assert network.run(ann, ExpireUploads(), uploads.Expired).count == 1


def test_stored_bytes_are_counted_until_they_are_deleted(network, ann):
    made = network.photo(ann)
    network.store(ann, network.promise(ann, size=500).media, size=500)
    network.settle()
    network.check()  # the uploads of the account are counted as 1500 bytes
    network.delete(ann, made.post)
    network.settle()
    network.check()
