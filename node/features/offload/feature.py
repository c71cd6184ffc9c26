"""Installs the services for buckets. A site that never had a bucket imports and runs none of them."""

from functools import partial

from cluster.members import lineages
from node.blobs.restoring import request_restore
from node.blobs.services import BlobServices
from node.features.copies.state import Copies
from node.features.installation import App
from node.features.offload import api
from node.features.offload.actions import Offloading
from node.social.keys import BlobKey, LooseObjectKey, ObjectKey


def install(app: App) -> None:
    node, settings = app.node, app.node.settings.storage
    offloading = Offloading(settings.bucket_after_days, is_edge=node.keys.signer.is_edge)
    node.get(BlobServices).fetching.request_restore = partial(request_restore, node.database)
    app.add(offloading)
    app.serve(api.routes)
    has_bucket = bool(settings.bucket_url or settings.old_bucket_url)
    with node.database.read() as rows:
        had_bucket = lineages.read(rows) != lineages.Lineages()
    if node.keys.signer.is_edge or not (has_bucket or had_bucket):
        return
    from node.features.offload.effects import NodeEffects
    from node.features.offload.mover import Mover
    from node.features.offload.ownership import Ownership
    from node.features.offload.releaser import Releaser
    from node.features.offload.restorer import Restorer
    from node.features.offload.rules import OffloadRules, Policy
    from node.features.offload.store import ObjectStore

    store = ObjectStore(settings, app.secret, node.database) if has_bucket else None
    effects = NodeEffects(node, store)
    rules = OffloadRules(node.directory.node_id, store.policy if store else Policy(), effects)
    releaser = Releaser(node.blobs, rules, node.get(Copies))
    node.engine.on_rows(releaser.rows_changed, BlobKey.KIND, ObjectKey.KIND)
    node.engine.holdings.row_listeners.add(releaser.rows_changed, (BlobKey.KIND, ObjectKey.KIND))
    node.engine.on_installed(lambda _: releaser.check_all_soon())
    node.disk_space.on_change(releaser.check_all_soon)
    app.run(releaser.follow_changes)
    app.run(releaser.check_all)
    if store is None:
        return
    ownership = Ownership(node, store, rules)
    app.add(ownership)
    mover = offloading.mover = Mover(node, store, effects, rules)
    node.get(BlobServices).fetching.buckets = store
    node.engine.on_rows(mover.rows_changed, BlobKey.KIND, ObjectKey.KIND, LooseObjectKey.KIND)
    node.disk_space.on_change(mover.hurry)
    node.database.router.is_freeing_space = mover.is_freeing_space
    offloading.restorer = Restorer(node.database, store)
    app.lead(offloading.restorer)
    for task in (ownership.run, offloading.sample_backlog, mover.run, mover.list_weekly, mover.watch):
        app.run(task)
    app.closers.append(store.close)
