"""Applies commands of federation that its tests reach rarely or never, so that they can be recorded."""

import pytest

from node.features.federation import upkeep_commands as upkeep
from node.features.federation.actor_commands import StoreActor
from node.features.federation.delivery_commands import VIDEO_PAUSE_MS_MAX, AwaitVideos, DoChores
from node.features.federation.media_commands import MeasureMedium, NewFile
from node.features.federation.object_commands import StorePost
from node.features.federation.rows import POST, Mark, RemoteAccount, RemoteObject, known, remote_account
from node.features.posts.choices import Choices
from node.features.posts.switch_rows import ALL_ON, Switches, switches_of
from node.social.records import Video
from tests.node.features.video.test_commands import SMALL
from tests.node.social.social_fixture import refused

HOME = 5
ACTOR, KEY, NOTE = Mark(HOME, b"a" * 16), Mark(6, b"k" * 16), Mark(7, b"n" * 16)


def store_actor(network, handle="eve@far.example", actor="https://far.example/eve"):
    account = RemoteAccount(actor, f"{actor}/inbox", marks=(ACTOR, KEY), handle=handle, handle_partition=8)
    user = network.run_in(HOME, StoreActor(account, "Eve", "", "", 0, "", None))
    network.settle()
    return user


@pytest.fixture
def eve(network):
    return store_actor(network)


def store_post(network, author, *files, switches=ALL_ON):
    origin = RemoteObject(POST, "https://far.example/notes/1", NOTE, author, network.now)
    command = StorePost(origin, "", "", (), files, network.now, False, Choices(), switches, None)
    post = network.run(author, command)
    network.settle()
    return post


def test_an_actor_changes_its_handle_but_not_its_id(network, eve):
    assert store_actor(network, handle="eva@far.example") == eve
    refused("invalid_field", store_actor, network, actor="https://far.example/mallory")
    assert remote_account(network.rows, eve).handle == "eva@far.example"


def test_a_remote_post_keeps_the_switches_of_its_last_version(network, eve):
    for switches in (Switches(comments_off=True), Switches(reposts_off=True), ALL_ON):
        post = store_post(network, eve, NewFile("https://far.example/1.jpg"), switches=switches)
        assert switches_of(network.rows, post) == switches


def test_each_download_of_a_remote_medium_is_measured_once(network, eve):
    files = NewFile("https://far.example/1.jpg"), NewFile("https://far.example/2.mp4", is_video=True)
    refused("invalid_field", store_post, network, eve)
    picture, video = (entry.media for entry in network.row(store_post(network, eve, *files)).media)

    def measure(medium, digest, width, video=None, is_poster=False):
        network.run(eve, MeasureMedium(eve, medium, digest * 16, width, 30, "L0", video, is_poster, None))
        return network.medium(eve, medium).width

    assert [measure(picture, b"a", 40), measure(picture, b"a", 50), measure(picture, b"b", 60)] == [
        40,
        40,
        60,
    ]
    assert measure(video, b"c", 70, is_poster=True) == 70
    assert measure(video, b"d", 80, Video(3000, has_sound=True)) == 80
    refused("not_found", measure, video + 1000, b"e", 90)


def test_an_unused_post_and_then_its_account_expire(network, eve):
    post = store_post(network, eve, NewFile("https://far.example/1.jpg"))
    network.run(eve, upkeep.ExpireAccount(eve, network.now + 10))
    network.run(eve, upkeep.ExpireObject(post, (1, 0)))
    assert network.row(post) and known(network.rows, NOTE)
    for _ in range(2):
        network.run(eve, upkeep.ExpireObject(post, (0, 0)))
        network.settle()
    assert not network.row(post) and not known(network.rows, NOTE)
    network.run(eve, upkeep.ExpireAccount(eve, 0))
    assert remote_account(network.rows, eve)
    for _ in range(2):
        network.run(eve, upkeep.ExpireAccount(eve, network.now))
        network.settle()
    assert not remote_account(network.rows, eve) and not known(network.rows, KEY)


def test_a_post_waits_until_its_videos_can_be_played(network, ann):
    encoding, complete = network.begin_video(ann, (SMALL,)).post, network.post(ann)
    for post in (encoding, complete, complete + 1000):
        network.run(ann, AwaitVideos(post))
    done = []
    for _ in range(2):
        network.now += VIDEO_PAUSE_MS_MAX
        done.append(network.run(ann, DoChores()))
    assert done == [3, 1]
