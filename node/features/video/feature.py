"""Installs the worker pools and the runner that encode videos, and the routes that play them."""

from node.blobs.receiver import UploadReceiver
from node.blobs.services import BlobServices
from node.features.installation import App
from node.features.video import admin_api, api, captions_api, early_api
from node.features.video.brake import AWAITED, BACKGROUND, Brake
from node.features.video.early_copies import EarlyCopies
from node.features.video.index_cache import IndexCache
from node.features.video.originals import Originals
from node.features.video.plain_files import PlainFiles
from node.features.video.runner import VideoRunner
from node.features.video.tasks import ENCODING_POOL, SHORT_POOL, VideoTasks
from node.images.worker_pool import Pool


def install(app: App) -> None:
    node, blobs = app.node, app.node.get(BlobServices)
    photos = node.get(Pool)

    def has_photos() -> bool:
        return bool(photos.statistics().busy)

    tasks = VideoTasks(
        Originals(node.database, node.blobs, blobs.fetching),
        node.get(UploadReceiver),
        Brake(app.open_pool(SHORT_POOL), has_photos, AWAITED),  # two pools, so that short steps never wait
        Brake(app.open_pool(ENCODING_POOL), has_photos, BACKGROUND),
        node.directory.work,
    )
    early_copies, runner = EarlyCopies(tasks), VideoRunner(node.database, tasks, blobs.fetching, blobs.owners)
    app.add(tasks, early_copies, runner, IndexCache(), PlainFiles(node))
    app.peers.append(runner)
    app.lead(runner)
    app.run(early_copies.run)
    app.serve(admin_api.routes, api.routes, captions_api.routes, early_api.routes)
