"""The index of the library on the state machine: it follows every change, and finds what a scan finds."""

import random

import pytest

from node.features.album_access.rows import AlbumPhoto, AlbumPhotoMore
from node.features.albums.commands import AlbumChoices, CreateAlbum, CreateAlbumPost, RemoveAlbumPhoto
from node.features.albums.name_commands import FillFileNames
from node.features.albums.upload_commands import AddAlbumUpload, DecideGuestUploads
from node.features.deletion.commands import DeleteAccount
from node.features.library import finding, index_commands, sheets
from node.features.library.commands import (
    AddLibraryPhotos,
    EditPosts,
    MakeUploads,
    SetTimesTaken,
    Step,
    TakeOutPhotos,
)
from node.features.library.finding import Catalogue, Filter
from node.features.library.index_commands import FillLibraries
from node.features.library.reads import load_photos, time_taken
from node.features.library.views import find_photos
from node.features.media.fact_commands import SetFacts
from node.features.media.origin_commands import LinkCopy, NameMedium
from node.features.media.text_commands import NewKeywords, SetKeywords
from node.social import index_fills, library_rows
from node.social.feature_levels import Level
from node.social.records import MEDIA, PhotoFacts
from tests.node.features.hand_over.test_commands import JPEG, School
from tests.node.features.trash.test_commands import empty, restore, trash
from tests.node.social.media_fixture import all_rows
from tests.node.social.moderation_fixture import decide
from tests.node.social.social_fixture import refused

TIMES = (
    "",
    "1998",
    "1998-07",
    "1998-07-12",
    "1998-07-12T18:30:05",
    "2019-12-31T23:59:59",
    "2020-01-01T00:00:00",
)
WORDS = ("Zürich", "ZURICH lake", "東京タワー", "Straße", "")


@pytest.fixture(autouse=True)
def small_sheets(monkeypatch):
    monkeypatch.setattr(library_rows, "UNLISTED_MAX", 1)
    monkeypatch.setattr(sheets, "SHEET_PHOTOS_MAX", 3)
    monkeypatch.setattr(index_commands, "STEP_MEDIA", 4)


def upload(network, user):
    network.store_blob(blob := network.picture(), 77, user)
    post, media = network.run(user, CreateAlbumPost(user, blob, JPEG, 1000, 77, ""))
    network.make_ready(media)
    return post, media


def listed(network, user, **chosen):
    ids, after = [], None
    while True:
        photos, after = find_photos(Catalogue(network.rows, user), Filter(**chosen), after, 2)
        ids += [photo.id for photo in photos]
        if after is None:
            return ids


def values(network, user, kind):
    return {value.name: value.photos for _, value in Catalogue(network.rows, user).values(kind)}


def steps(network, command):
    return network.run(command.user, command, list[Step])


def compare_with_a_scan(network, user):
    photos = load_photos(
        network.rows, user, [key.media for key, _ in MEDIA.scan(network.rows, user)]
    ).values()

    def scan(matches):
        found = [(time_taken(photo), photo.id) for photo in photos if matches(photo)]
        return [id for _, id in sorted(found, reverse=True)]

    def has_word(*words):
        return lambda photo: any(word in post.caption for post in photo.posts.values() for word in words)

    def has_lens(photo):
        return bool(photo.medium.more and photo.medium.more.facts and photo.medium.more.facts.lens)

    assert listed(network, user) == scan(bool)
    assert listed(network, user, sort="uploaded") == sorted(scan(bool), reverse=True)
    assert listed(network, user, q="zuri") == scan(has_word("Zürich", "ZURICH"))
    assert listed(network, user, q="LAKE rich") == scan(has_word("lake"))
    assert listed(network, user, q="京タ") == scan(has_word("東京"))
    assert listed(network, user, q="strasse", sort="uploaded") == sorted(scan(has_word("Straße")))[::-1]
    assert listed(network, user, lens="50MM  f/2") == scan(has_lens)
    assert listed(network, user, lens="50mm") == []
    assert listed(network, user, in_no_album=True) == scan(lambda photo: not photo.albums)
    for period, times in {
        "1998": TIMES[1:5],
        "1998-07": TIMES[2:5],
        "1998-00": ["1998"],
        "0000": [""],
    }.items():
        assert listed(network, user, period=period) == scan(lambda photo, own=times: time_taken(photo) in own)
    assert values(network, user, sheets.LENS) == ({"50mm f/2": len(scan(has_lens))} if scan(has_lens) else {})
    assert sum(values(network, user, sheets.TAKEN_IN).values()) == len(photos)


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(1, 5))])
def test_lists_equal_a_scan_before_and_after_the_work(network, ann, seed):
    chance, album = random.Random(seed), network.run(ann, CreateAlbum(ann, AlbumChoices(title="Walk")))
    posts = dict(upload(network, ann) for _ in range(6))
    for _ in range(60 if seed else 20):
        post, media = chance.choice(sorted(posts.items()))
        changes = [
            lambda: posts.update([upload(network, ann)]),
            lambda: steps(network, EditPosts(ann, (post,), chance.choice(WORDS))),  # noqa: B023
            lambda: steps(network, SetTimesTaken(ann, (media,), chance.choice(TIMES), 0)),  # noqa: B023
            lambda: network.run(ann, AddLibraryPhotos(ann, album, ((media, AlbumPhoto(post, ann)),))),  # noqa: B023
            lambda: network.run(ann, RemoveAlbumPhoto(ann, album, media)),  # noqa: B023
            lambda: chance.choice((trash, restore, empty))(network, ann, post),  # noqa: B023
        ]
        if network.medium(ann, media):
            lens = PhotoFacts(lens=chance.choice(("50mm f/2", "")))
            network.run(ann, SetFacts(ann, media, ("lens",), lens))
        chance.choice(changes)()
        compare_with_a_scan(network, ann)
        if chance.random() < 0.4:
            network.settle()
            network.check()
    network.settle()
    compare_with_a_scan(network, ann)
    network.run(ann, DeleteAccount(ann))
    network.settle()
    network.check()
    assert not list(all_rows(network.rows, library_rows.LIBRARIES))


def test_earlier_photos_and_their_names_are_filled_in(network, ann, bob, monkeypatch):
    monkeypatch.setattr(finding, "PENDING_MAX", 4)
    monkeypatch.setattr(index_fills, "STEP_ROWS", 2)
    network.level = Level.VERSION_1_2
    album = network.run(bob, CreateAlbum(bob, AlbumChoices(title="Walk", is_open=True)))
    photos = [upload(network, ann) for _ in range(4)]
    for number, photo in enumerate(photos):
        network.run(album, AddAlbumUpload(ann, album, *photo, AlbumPhotoMore(f"DSC_00{number}.NEF")))
    network.settle()
    assert len(listed(network, ann)) == 4 and not list(all_rows(network.rows, library_rows.SHEETS))
    upload(network, ann)
    refused("unavailable", listed, network, ann)
    network.level = Level.VERSION_1_3
    network.run(ann, FillLibraries())
    network.run(album, FillFileNames())
    network.settle()
    network.check()
    assert len(listed(network, ann)) == 5 and listed(network, ann, q="dsc_002") == [photos[2][1]]
    trash(network, bob, album)
    assert len(listed(network, ann, in_no_album=True)) == 5


def test_guests_photos_are_listed_once_accepted_and_follow_their_album(network):
    school = School(network)
    teacher, own, accepted = school.teacher, school.own[1], school.guests[1]
    post, waiting = school.send(teacher)
    network.settle()
    assert listed(network, teacher) == [accepted, own]
    trash(network, teacher, post)
    restore(network, teacher, post)
    assert listed(network, teacher) == [accepted, own]
    school.run(school.id, DecideGuestUploads(teacher, school.id, (waiting,), True))
    assert listed(network, teacher) == [waiting, accepted, own]
    school.hand_over(school.heir)
    network.check()
    assert listed(network, teacher) == [own] and listed(network, school.heir) == [waiting, accepted]
    held = network.run(school.id, EditPosts(school.heir, (post,), "By Eve"), list[Step])
    assert held == [Step()] and listed(network, school.heir, q="eve") == [waiting]
    for command in (EditPosts(school.heir, (post,), audience=""), EditPosts(teacher, (post,), "Mine")):
        assert network.run(school.id, command, list[Step])[0].code


def test_a_copy_is_listed_when_its_source_is_gone(network, ann):
    (post, source), (_, copy), (removed, _) = (upload(network, ann) for _ in range(3))
    network.run(ann, LinkCopy(ann, source, copy))
    network.run(ann, NameMedium(ann, copy, "copy.jpg"))
    decide(network, ann, "remove", ("post", removed))
    network.settle()
    assert listed(network, ann) == [source]
    for change, shown in ((trash, copy), (restore, source)):
        change(network, ann, post)
        network.check()
        assert listed(network, ann) == [shown]
    network.delete(ann, post)
    network.settle()
    network.check()
    assert listed(network, ann, q="copy") == [copy]


def test_commands_change_only_the_users_own_photos(network, ann, bob):
    media = [network.ready_medium(ann) for _ in range(2)]
    post = network.album(ann, *media).post
    for command in (
        EditPosts(bob, (post, 1 << 40), "Mine"),
        TakeOutPhotos(bob, ((post, (media[0],)),)),
        SetTimesTaken(bob, (media[0],), "1998", 0),
        MakeUploads(bob, (media[0],)),
    ):
        for home in (ann, bob):
            assert all(step.code for step in network.run(home, command, list[Step]))
    assert steps(network, TakeOutPhotos(ann, ((post, tuple(media)),)))[0].code == "conflict"
    assert steps(network, MakeUploads(ann, (media[0],)))[0].post
    assert steps(network, TakeOutPhotos(ann, ((post, (media[0],)),))) == [Step()]
    network.settle()
    network.check()
    assert listed(network, ann) == media[::-1]


def test_marks_wait_if_an_apply_has_no_room(network, ann, monkeypatch):
    (post, media), _ = upload(network, ann), upload(network, ann)
    network.settle()
    with monkeypatch.context() as patch:
        patch.setattr(library_rows, "ROWS_LEFT", 2000)
        steps(network, EditPosts(ann, (post,), "Dusk"))
    network.settle()
    network.check()
    assert listed(network, ann, q="dusk") == [media]


@pytest.mark.slow
def test_photos_with_the_most_texts_fit_into_the_steps(network, ann, monkeypatch):
    monkeypatch.undo()
    monkeypatch.setattr(library_rows, "UNLISTED_MAX", 120)
    for number in range(121):
        post, media = upload(network, ann)
        keywords = tuple(f"{number} {each} " + "ﷺ" * 50 for each in range(30))
        network.run(ann, SetKeywords(ann, (NewKeywords(media, keywords, False),)))
        steps(network, EditPosts(ann, (post,), " ".join(f"{number}ﷺ{each}" for each in range(250))))
    network.settle()
    network.check()
    assert len(values(network, ann, sheets.KEYWORD)) == 121 * 30
