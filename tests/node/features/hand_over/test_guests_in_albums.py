"""A guest's photo that is used in several places passes to each album's custodian as a photo of its own."""

import pytest

from node.features.album_access.rows import ALBUMS, AlbumPhoto, AlbumPhotoMore, stored_order
from node.features.albums.commands import AlbumChoices, ChangeAlbum
from node.features.albums.upload_commands import AddGuestUpload, DecideGuestUploads
from node.features.deletion.commands import DeleteAccount
from node.features.deletion.reads import photos_step
from node.features.library.commands import AddLibraryPhotos, CopyUploads, Step
from node.features.library.reads import photos_among
from node.features.posts.choices import Choices
from node.features.posts.commands import CreatePost, DeleteHeldPost, EditPost
from node.features.posts.comment_commands import AddComment
from node.social import blob_references
from node.social.album_uses import AlbumKey
from node.social.audiences import EVERYONE, ME, InAlbum
from node.social.custody import acting_author
from node.social.encodings import encoding
from node.social.feature_levels import Level
from node.social.media import blob_visibility
from node.social.media import get as get_medium
from node.social.post_kinds import is_album_only
from tests.node.features.hand_over.test_commands import School, school
from tests.node.features.hand_over.test_what_passes import child
from tests.node.features.trash.test_commands import restore, trash
from tests.node.features.video.test_commands import SMALL, finish
from tests.node.social.social_fixture import refused

__all__ = ["school"]


def further_album(school, photo=None, *, is_shared=False, **choices):
    """Return another album of the group with the guest's photo. Version 1.3 let it share the upload."""
    teacher, (post, media) = school.teacher, photo or school.guests
    album = child(school, "Best", audience=school.audience, **choices)
    if not is_shared:
        post = school.network.run(teacher, CopyUploads(teacher, ((media, post),)), list[Step])[0].post
    photo = AlbumPhoto(post, teacher, AlbumPhotoMore(guest="Eve", is_listed=True, batch="b"))
    school.run(album, AddLibraryPhotos(teacher, album, ((media, photo),)))
    return album


def last_photo(school, album):
    """Return the post and the medium that a pupil sees last in an album, whose files must be served."""
    first, school.id = school.id, album
    (post, media), school.id = school.seen(school.pupil)[-1], first
    rows = school.network.rows
    files = blob_visibility(get_medium(rows, school.network.row(post).author, media))
    assert len(files) > 1 and all(blob_references.served(rows, file) for file in files)
    return post, media


def comment(school, post):
    in_album = InAlbum(school.id, school.audience)
    school.run(post, AddComment(school.pupil, post, "Nice", audience=ME, album=in_album))


def check(school):
    school.network.collect_all()
    school.network.check()
    school.check()


def test_the_new_owner_gets_the_albums_upload_and_no_other(network, school):
    teacher, heir, (post, media) = school.teacher, school.heir, school.guests
    other = further_album(school)
    comment(school, post)
    school.hand_over(heir)
    passed, copy = last_photo(school, school.id)
    assert passed == post and network.row(post).comments == 1
    assert list(photos_among(network.rows, school.id, [copy])[copy].albums) == [school.id]
    assert list(photos_among(network.rows, teacher, [media])[media].albums) == [other]
    school.run(post, DeleteHeldPost(heir, post))
    check(school)
    assert network.row(last_photo(school, other)[0]).author == teacher


def test_a_guests_photo_that_the_owner_has_posted_stays_in_the_album_and_in_the_post(network, school):
    teacher, (post, media) = school.teacher, school.guests
    posted = network.run(teacher, CreatePost(teacher, "Look", "", (), (media,)))[0]
    school.hand_over(school.heir)
    assert network.row(posted).author == teacher and network.row(posted).media[0].media == media
    school.run(teacher, DeleteAccount(teacher))
    check(school)
    assert last_photo(school, school.id)[0] == post


def test_a_copy_has_the_place_of_the_photo_and_is_the_cover(network, school):
    teacher, (_, media) = school.teacher, school.guests
    parent = child(school, "School", audience=school.audience)
    school.run(school.id, ChangeAlbum(teacher, school.id, AlbumChoices(cover=media, parent=parent)))
    school.run(parent, ChangeAlbum(teacher, parent, AlbumChoices(cover=media)))
    last = school.upload(school.pupil)
    further_album(school)
    trash(network, school.pupil, school.pupils[0])
    school.hand_over(school.heir, shared_id=parent)
    restore(network, school.pupil, school.pupils[0])
    copy = network.row(school.guests[0]).media[0].media
    assert stored_order(network.rows, school.id) == [school.own[1], school.pupils[1], copy, last[1]]
    assert copy != media and school.row.cover == copy
    assert ALBUMS.get(network.rows, AlbumKey(parent)).inner_cover == (school.id, copy)
    check(school)


def test_a_copy_is_the_cover_after_the_owners_deletion(network, school):
    teacher, (post, media) = school.teacher, school.guests
    school.run(school.id, ChangeAlbum(teacher, school.id, AlbumChoices(cover=media)))
    network.run(teacher, CreatePost(teacher, "", "", (), (media,)))
    school.run(teacher, DeleteAccount(teacher))
    assert (post, school.row.cover) == last_photo(school, school.id)


@pytest.mark.parametrize("is_posted", [False, True])
@pytest.mark.parametrize("also_in", ["profile", "album"])
def test_the_comments_stay_when_the_other_places_of_their_upload_end(network, school, also_in, is_posted):
    teacher, (post, media) = school.teacher, school.guests
    comment(school, post)
    if also_in == "profile":
        school.run(teacher, EditPost(teacher, post, None, (), None, (), choices=Choices(audience=EVERYONE)))
    else:
        private = further_album(school, is_shared=True)
        school.run(private, ChangeAlbum(teacher, private, AlbumChoices(audience=ME)))
    if is_posted:
        network.run(teacher, CreatePost(teacher, "", "", (), (media,)))
    school.run(teacher, DeleteAccount(teacher))
    shown, media = last_photo(school, school.id)
    assert network.row(shown).comments == 1 and is_album_only(network.row(shown))
    assert not network.medium(school.id, media).shown
    check(school)


@pytest.mark.slow
@pytest.mark.parametrize("is_shared", [False, True])
@pytest.mark.parametrize("is_handed_over", [False, True])
def test_each_album_keeps_a_guests_photo_whichever_other_one_ends(network, is_handed_over, is_shared):
    school = School(network)
    teacher, heir = school.teacher, school.heir
    albums = [school.id, *(further_album(school, is_shared=is_shared) for _ in range(60))]
    comment(school, school.guests[0])
    school.run(teacher, EditPost(teacher, school.guests[0], "By the teacher", (), None, ()))
    for album in albums if is_handed_over else ():
        school.hand_over(heir, shared_id=album)
    staying = set() if is_handed_over else {*albums}
    [counted], _ = photos_step(network.rows, teacher, None, staying)
    assert (counted.staying, counted.of_guests) == (not is_handed_over or is_shared, 0)
    school.run(teacher, DeleteAccount(teacher))
    posts = [network.row(last_photo(school, album)[0]) for album in albums]
    assert [post.author for post in posts] == albums and sum(post.comments for post in posts) == 1
    assert any(post.caption for post in posts) == (is_handed_over and not is_shared)
    for album in albums[::2]:
        if not is_handed_over:
            school.take_over(heir, shared_id=album)
        school.run(album, ChangeAlbum(heir, album, AlbumChoices(audience=ME)))
    school.run(heir, DeleteAccount(heir))
    assert [album for album in albums if ALBUMS.has(network.rows, AlbumKey(album))] == albums[1::2]
    check(school)
    assert all(last_photo(school, album) for album in albums[1::2])


@pytest.mark.parametrize("has_comment", [False, True])
def test_a_shared_upload_is_copied_unless_it_has_reactions(network, school, has_comment):
    teacher, heir, post = school.teacher, school.heir, school.guests[0]
    other = further_album(school, is_shared=True)
    school.run(teacher, EditPost(teacher, post, "Sunset", (), None, ()))
    if has_comment:
        comment(school, post)
    school.hand_over(heir)
    shown = last_photo(school, school.id)[0]
    assert (shown == post) == has_comment and network.row(shown).caption == "Sunset"
    assert last_photo(school, other) == school.guests and acting_author(network.rows, post, heir) == heir
    check(school)


def test_a_guests_photo_that_the_former_owner_adds_later_stays_theirs(network, school):
    teacher, other = school.teacher, further_album(school)
    trash(network, teacher, trashed := last_photo(school, other)[0])
    school.run(other, ChangeAlbum(teacher, other, AlbumChoices(is_open=True)))
    school.run(school.id, DecideGuestUploads(teacher, school.id, ((later := school.send(teacher))[1],), True))
    school.hand_over(school.heir, shared_id=other)
    photo = AlbumPhoto(later[0], teacher, AlbumPhotoMore(guest="Eve"))
    school.run(other, AddLibraryPhotos(teacher, other, ((later[1], photo),)))
    restore(network, teacher, trashed)
    assert network.row(trashed).author == other and last_photo(school, other) == later
    assert network.row(later[0]).author == teacher
    check(school)


def test_an_upload_that_passed_in_version_1_3_stays_in_the_other_album(network, school):
    other = further_album(school, is_shared=True)
    comment(school, school.guests[0])
    network.level = Level.VERSION_1_3
    school.hand_over(school.heir)
    school.hand_over(school.pupil, shared_id=other)
    network.level = Level.VERSION_1_4
    school.run(school.id, ChangeAlbum(school.heir, school.id, AlbumChoices(audience=ME)))
    school.run(school.heir, DeleteAccount(school.heir))
    assert school.row is None and network.row(last_photo(school, other)[0]).author == other
    check(school)


@pytest.mark.parametrize("is_encoding", [False, True])
def test_the_copy_of_an_unfinished_video_is_finished(network, school, is_encoding):
    teacher, blob = school.teacher, network.picture()
    network.store_blob(blob, 77, teacher)
    sent = AddGuestUpload(teacher, blob, "video/mp4", 1000, 77, "", school.link, AlbumPhotoMore(guest=""))
    post, video = school.run(school.id, sent)
    school.run(school.id, DecideGuestUploads(teacher, school.id, (video,), True))
    other = further_album(school, (post, video))
    if is_encoding:
        network.make_video_ready(video, (SMALL,))
        network.record_piece(teacher, video, 0, 1)
    school.hand_over(school.heir)
    copy = network.row(post).media[0].media
    for owner, media in ((teacher, video), (school.id, copy)):
        if not is_encoding:
            network.make_video_ready(media, (SMALL,))
        for piece in range(SMALL.pieces):
            network.record_piece(owner, media, 0, piece)
        finish(network, owner, media, 0, sizes=1)
        assert encoding(network.rows, media) is None
    network.settle()
    check(school)
    assert last_photo(school, school.id) == (post, copy) and last_photo(school, other)[1] == video


def test_a_guests_upload_gets_no_other_photos(network, school):
    teacher, (post, media) = school.teacher, school.guests
    both = EditPost(teacher, post, None, (), None, (), (media, school.own[1]))
    refused("conflict", network.run, teacher, both)
    network.level = Level.VERSION_1_3
    school.run(teacher, both)
    network.level = Level.VERSION_1_4
    other = further_album(school, (post, school.own[1]))  # It passes for the guest's.
    school.hand_over(school.heir, shared_id=other)
    assert network.row(last_photo(school, other)[0]).author == teacher
