"""Replacing files and publishing their texts, on the state machine."""

from node.features.album_access.rows import stored_album, stored_order
from node.features.albums.commands import AddAlbumPhotos, AlbumChoices, CreateAlbum
from node.features.media.text_commands import (
    CompleteDescribedJob,
    FileTexts,
    NewKeywords,
    NewTexts,
    Outcome,
    PublishFileTexts,
    SetKeywords,
)
from node.features.posts.commands import EditPost
from node.features.replacements.commands import ReplaceFile
from node.social.findings import PictureChecks
from node.social.legal_copies import copy_of_facts
from node.social.media_jobs import CompleteJob
from node.social.post_states import is_trashed, why_hidden
from node.social.publication import published_keywords
from tests.node.social.social_fixture import refused


def post_with(network, author, *media):
    return network.album(author, *media).post


def completion(network, owner, media, **more):
    network.claim(media)
    variants = network.variants(media, owner, network.medium(owner, media).original)
    return CompleteJob(media, network.job(media).attempt, 60, 40, "", variants, **more)


def stored_medium(network, owner):
    media = network.promise(owner).media
    network.store(owner, media)
    return media


def test_the_files_change_places_and_keep_their_references(network, ann, bob):
    media, new = network.ready_medium(ann), network.ready_medium(ann)
    posts = [post_with(network, ann, media) for _ in range(2)]
    old_file, new_file = (network.medium(ann, each).original for each in (media, new))
    refused("not_found", network.run, bob, ReplaceFile(bob, media, new))
    refused("conflict", network.run, ann, ReplaceFile(ann, new, media))
    trashed = network.row(network.run(ann, ReplaceFile(ann, media, new)))
    network.settle()
    for post in map(network.row, posts):
        assert (post.media[0].media, post.media[0].original) == (media, new_file) and post.edited_ms
    assert is_trashed(trashed) and trashed.media[0].original == old_file
    assert network.medium(ann, media).shown and not network.medium(ann, new).shown
    network.check()


def test_a_listed_picture_holds_the_posts_that_get_it(network, ann):
    media, new = network.ready_medium(ann), stored_medium(network, ann)
    post = post_with(network, ann, media)
    network.run(ann, completion(network, ann, new, checks=PictureChecks("illegal", "", classify=True)))
    network.run(ann, ReplaceFile(ann, media, new))
    network.settle()
    assert why_hidden(network.row(post)) == "review" and not network.medium(ann, media).shown
    refused("conflict", network.run, ann, ReplaceFile(ann, media, network.ready_medium(ann)))
    network.settle()
    network.check()


def test_texts_arrive_with_the_file_and_follow_its_keywords(network, ann):
    created = network.photo(ann)
    post, (media,) = created.post, created.media
    network.run(ann, PublishFileTexts(ann, (NewTexts(media, FileTexts(), is_ready=False),), post, False))
    network.run(ann, CompleteDescribedJob(completion(network, ann, media), FileTexts("Bridge", ("a",))))
    assert (network.row(post).caption, published_keywords(network.row(post))) == ("Bridge", {media: ("a",)})
    items = (
        NewKeywords(media, ("b",), True),
        NewKeywords(media, ("unchecked",), False),
        NewKeywords(1, (), True),
    )
    outcomes = network.run(ann, SetKeywords(ann, items), list[Outcome])
    assert [outcome.code for outcome in outcomes] == ["", "conflict", "not_found"]
    assert published_keywords(network.row(post)) == {media: ("b",)}
    assert copy_of_facts(post, network.row(post), "changed", 0).text == "photo 1, keywords: b"
    network.settle()
    network.check()


def test_a_photo_that_leaves_its_post_leaves_albums_and_keywords(network, ann):
    media = network.ready_medium(ann), network.ready_medium(ann)
    post, album = post_with(network, ann, *media), network.run(ann, CreateAlbum(ann, AlbumChoices("Trip")))
    network.run(ann, AddAlbumPhotos(ann, album, tuple((post, each) for each in media)))
    texts = tuple(NewTexts(each, FileTexts("", ("a",)), is_ready=True) for each in media)
    network.run(ann, PublishFileTexts(ann, texts, 0, True))
    network.settle()
    network.run(ann, EditPost(ann, post, None, (), None, (), media[1:]))
    network.settle()
    assert (stored_order(network.rows, album), stored_album(network.rows, album).photos) == ([media[1]], 1)
    assert [*published_keywords(network.row(post))] == [media[1]]
    network.run(ann, AddAlbumPhotos(ann, album, ((post, media[0]),)))  # It was chosen before the edit.
    network.settle()
    assert stored_order(network.rows, album) == [media[1]]
    network.check()
