"""Simulated users who fill albums, trash and restore, and let the trash expire; and what must be true
afterwards.

`workload.py` calls `use_trash` for one of several things that a user can do.
"""

from collections.abc import Iterator
from typing import Final

import msgspec

from cluster.partition.commands import Accepted
from cluster.simulation.traffic import Read, Write
from node.features.album_access.rows import ALBUMS, TRASHED_PHOTOS, stored_album, stored_order
from node.features.albums.commands import AddAlbumPhotos, AlbumChoices, CreateAlbum
from node.features.trash.commands import DeleteTrashed, ExpireTrash, Item, Passed, RestoreItems, TrashItems
from node.simulation.generator_client import UNSETTLED, Life
from node.simulation.ledger import Ledger, Person, SocialUser
from node.social import blob_references, media
from node.social.album_uses import AlbumKey
from node.social.keys import PostKey
from node.social.post_states import is_trashed, trash_stamp
from node.social.records import POSTS
from node.social.state_machine import encode
from node.social.trash_rows import TRASH, TRASH_AGES, TrashAgeKey, TrashKey, total_of
from storage.ids import partition_of
from storage.rows import Reader

KEPT_MS: Final = 1500  # so that restoring and expiry race
CHOSEN_MAX: Final = 3  # items of one command
LOST: Final = "nothing acknowledged is lost"
_decode_passed = msgspec.msgpack.Decoder(Passed).decode
_decode_id = msgspec.msgpack.Decoder(int).decode


def use_trash(life: SocialUser, me: Person) -> Life:
    random, ledger, home = life.random, life.ledger, partition_of(me.user)
    own = [Item(id, False) for id, author in ledger.posts.items() if author == me.user]
    own += [Item(id, True) for id, owner in ledger.albums.items() if owner == me.user]
    trashed = [item for item in own if item.id in ledger.trashed]
    kind = random.random()
    if kind < 0.25:
        yield from _fill_album(life, me, [item.id for item in own if not item.is_album])
    elif kind < 0.55 and own:
        items = tuple(random.sample(own, min(len(own), CHOSEN_MAX)))
        ledger.trashed |= {item.id for item in items}
        outcome = yield life.write("trash", home, TrashItems(me.user, items), me.user)
        if outcome is UNSETTLED:  # It may yet take effect, also after a later command.
            ledger.deleted |= {item.id for item in items}
        ledger.in_trash |= _passed(outcome)
    elif kind < 0.85 and trashed:
        items = tuple(random.sample(trashed, min(len(trashed), CHOSEN_MAX)))
        ledger.in_trash -= {item.id for item in items}
        outcome = yield life.write("restore", home, RestoreItems(me.user, items, False), me.user)
        if outcome is UNSETTLED:
            ledger.deleted |= {item.id for item in items}
        ledger.trashed -= _passed(outcome)
        ledger.restored |= _passed(outcome)
    elif kind < 0.9 and trashed:
        item = random.choice(trashed)
        ledger.deleted.add(item.id)
        yield life.write("delete for good", home, DeleteTrashed(me.user, (item,)), me.user)
    elif kind >= 0.9:
        yield Write(home, encode(ExpireTrash(KEPT_MS)), 0, "expire trash")


def _passed(outcome: object) -> set[int]:
    outcomes = _decode_passed(outcome.result).outcomes if isinstance(outcome, Accepted) else ()
    return {each.item.id for each in outcomes if not each.code}


def _fill_album(life: SocialUser, me: Person, post_ids: list[int]) -> Life:
    """Add a photo, which may be in the trash by then, to anybody's album."""
    random, ledger, home = life.random, life.ledger, partition_of(me.user)
    if me.user not in ledger.albums.values():
        command = CreateAlbum(me.user, AlbumChoices(title="Walk", is_open=True))
        if isinstance(outcome := (yield life.write("make album", home, command, me.user)), Accepted):
            ledger.albums[_decode_id(outcome.result)] = me.user
    elif post_ids:
        album_id, post_id = random.choice(list(ledger.albums)), random.choice(post_ids)
        post = yield Read(home, lambda rows: POSTS.get(rows, PostKey(post_id)), f"post {post_id}")
        if post is None or post is UNSETTLED or (place := (album_id, post.media[0].media)) in ledger.places:
            return
        ledger.places[place] = 0
        adding = AddAlbumPhotos(me.user, album_id, ((post_id, place[1]),))
        if isinstance((yield life.write("add photo", partition_of(album_id), adding, me.user)), Accepted):
            ledger.places[place] = post_id


def check_trash(ledger: Ledger, rows: Reader) -> Iterator[tuple[str, str]]:
    """Check that what was trashed stays hidden, that what was restored is whole, and that the lists agree."""
    for item_id in sorted(ledger.in_trash - ledger.deleted):
        post = POSTS.get(rows, PostKey(item_id))
        if (post and not is_trashed(post)) or ALBUMS.has(rows, AlbumKey(item_id)):
            yield LOST, f"{item_id} was trashed, and is outside of the trash"
    for album_id, owner in ledger.albums.items():
        is_kept = not (ledger.may_be_deleted(album_id) or ledger.people[owner].gone)
        if is_kept and not ALBUMS.has(rows, AlbumKey(album_id)):
            yield LOST, f"album {album_id} of {owner}"
    for post_id in ledger.posts:
        yield from _check_post(ledger, rows, post_id)
    for (album_id, media_id), post_id in ledger.places.items():
        if post_id and stored_album(rows, album_id):
            post = POSTS.get(rows, PostKey(post_id))
            expected = bool(post and not is_trashed(post)), bool(post and is_trashed(post))
            trashed = {key.media for key, _ in TRASHED_PHOTOS.scan(rows, album_id)}
            if (stored := (media_id in stored_order(rows, album_id), media_id in trashed)) != expected:
                yield "albums follow the trash", f"post {post_id} in {album_id}: {stored}, not {expected}"
    for user in ledger.people:
        entries, total = [entry for _, entry in TRASH.scan(rows, user)], total_of(rows, user)
        if (len(entries), sum(entry.size for entry in entries)) != (total.posts + total.albums, total.size):
            yield "exactly once", f"the trash of {user} has {entries}, and counts {total}"


def _check_post(ledger: Ledger, rows: Reader, post_id: int) -> Iterator[tuple[str, str]]:
    """The checks of blobs find a missing copy of whatever has a reference."""
    post = POSTS.get(rows, PostKey(post_id))
    if post is None:
        return
    if stamp := trash_stamp(post):
        has_age = TRASH_AGES.has(rows, TrashAgeKey(partition_of(post_id), stamp))
        if not (has_age and TRASH.has(rows, TrashKey(post.author, stamp))):
            yield "exactly once", f"post {post_id} is trashed, and not listed"
    for entry in post.media if stamp or post_id in ledger.restored else ():
        medium = media.get(rows, post.author, entry.media)
        if not (medium and all(blob_references.served(rows, blob) for blob in media.blob_visibility(medium))):
            yield "restored photos have their files", f"medium {entry.media} of post {post_id}"
