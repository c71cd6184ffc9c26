"""No step of an import publishes or changes a post that is in the trash."""

from node.features.imports.commands import AddImportedPhotos, ImportedPhoto
from node.features.trash.commands import Item, RestoreItems, TrashItems
from node.social import grids
from node.social.guest_photos import photos_of
from node.social.post_states import is_for_readers, is_trashed


def test_a_post_that_is_trashed_during_its_import_waits_to_be_restored(network, ann):
    post = network.import_post(ann, "a", 1000).post
    items = (Item(post, is_album=False),)
    network.run(ann, TrashItems(ann, items))
    assert network.import_post(ann, "a", 1000).post == post
    network.run(ann, AddImportedPhotos(ann, post, (ImportedPhoto("Gus", network.imported_file(ann)),)))
    network.start_imported(ann)
    network.settle()
    network.check()
    assert is_trashed(network.row(post)) and not network.row(post).published
    assert not any(grids.places(network.rows, ann, grids.TOP, own=True))
    assert not any(photos_of(network.rows, post))

    network.run(ann, RestoreItems(ann, items, False))
    network.settle()
    network.check()
    assert is_for_readers(network.row(post)) and network.row(post).created_ms == 1000
