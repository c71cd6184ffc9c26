"""The sums of an account's space agree with its media, whatever changes."""

from node.features.albums.commands import MakeFullAlbumLink
from node.features.albums.upload_commands import DecideGuestUploads
from node.features.deletion.commands import DeleteAccount
from node.features.posts.choices import Choices
from node.features.posts.commands import EditPost
from node.features.quotas.reads import Tally, account_space, read_part, unsummed_parts, uses_of
from node.features.trash.commands import DeleteTrashed, Item, RestoreItems, Span, TrashItems
from node.social import space_sums
from node.social.feature_levels import Level
from node.social.post_states import REMOVED
from node.social.records import MEDIA
from tests.node.features.albums.test_consent import Shared
from tests.node.features.guests.test_album_commands import offer
from tests.node.social.test_hiding import hide, show


def check_space(network, user):
    """Hold the split against one without sums. Returns how many media it had to read."""
    rows, plain, count = network.rows, Tally(), 0
    plain.add(uses_of(rows, {key.media: medium for key, medium in MEDIA.scan(rows, user)}))
    tally, parts = unsummed_parts(rows, user)
    while parts:
        uses, rest = read_part(rows, user, parts.pop())
        tally.add(uses)
        parts, count = parts + rest, count + len(uses)
    space = account_space(rows, user, tally, 0, network.now)
    assert (
        space == account_space(rows, user, plain, 0, network.now) and not space.bytes_by_use["not_itemized"]
    )
    return count


def test_sums_follow_their_media(network, ann, monkeypatch):
    monkeypatch.setattr(space_sums, "SUM_MEDIA", 3)
    network.level = Level.VERSION_1_2
    album = Shared(network, ann, ann, "")
    album.upload()
    link = album.run(MakeFullAlbumLink(ann, album.id, 0, "", True, False))
    waiting, unused = [offer(network, ann, link)[1] for _ in range(2)], network.ready_medium(ann)
    posts = [network.post(ann) for _ in range(8)]
    assert check_space(network, ann) == 12
    network.level = Level.VERSION_1_3
    for change in (
        lambda: network.post(ann),
        lambda: network.run(ann, DecideGuestUploads(ann, album.id, (waiting[0],), True)),
        lambda: network.run(ann, DecideGuestUploads(ann, album.id, (waiting[1],), False)),
        lambda: network.run(ann, EditPost(ann, album.post, None, (), None, (), choices=Choices(audience=""))),
        lambda: network.album(ann, unused),
        lambda: hide(network, posts[3], REMOVED),
        lambda: show(network, posts[3]),
        lambda: network.delete(ann, posts[4]),
    ):
        change()
        check_space(network, ann)
        network.settle()
        count = check_space(network, ann)
    assert count == 1
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert not {"SpaceSumKey", "SummingKey"} & network.leftovers()


def test_only_media_without_another_use_count_for_the_trash(network, ann, monkeypatch):
    monkeypatch.setattr(space_sums, "SUM_MEDIA", 2)
    shared = network.ready_medium(ann)
    first, second = [network.album(ann, shared).post for _ in range(2)]
    album = Shared(network, ann, ann, "")
    link = album.run(MakeFullAlbumLink(ann, album.id, 0, "", True, False))
    offer(network, ann, link)
    for _ in range(3):
        network.post(ann)

    def trash(item_id):
        network.run(ann, TrashItems(ann, (Item(item_id, item_id == album.id),)))

    for change, in_trash, waiting in (
        (lambda: trash(first), 0, 1),
        (lambda: network.delete(ann, second), 1, 1),
        (lambda: hide(network, first, REMOVED), 0, 1),
        (lambda: show(network, first), 1, 1),
        (lambda: trash(album.id), 2, 0),
        (lambda: network.run(ann, RestoreItems(ann, Span(ann), True)), 0, 1),
        (lambda: (trash(first), trash(album.id)), 2, 0),
        (lambda: network.album(ann, shared), 1, 0),
        (lambda: network.run(ann, DeleteTrashed(ann, Span(ann))), 0, 0),
    ):
        change()
        check_space(network, ann)
        network.settle()
        check_space(network, ann)
        tally = Tally()
        tally.add(uses_of(network.rows, {key.media: row for key, row in MEDIA.scan(network.rows, ann)}))
        assert (tally.sizes["trash"], len(tally.waiting)) == (1000 * in_trash, waiting)
