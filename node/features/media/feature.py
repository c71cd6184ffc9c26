"""Installs the jobs that make the files of media, the expiry of uploads, and their routes."""

from typing import Final

from msgspec.structs import replace

from node.blobs.gc import has_come
from node.blobs.receiver import UploadReceiver
from node.blobs.services import BlobServices
from node.blobs.worker_files import PhotoFiles
from node.features.checks.site_checks import SiteChecks
from node.features.installation import App, ReadApp
from node.features.media import (
    addresses_api,
    admin_api,
    api,
    files_api,
    resumable_upload_commands,
    tus_api,
    upload_commands,
    uploads_api,
)
from node.features.media.accepted_types import AcceptedTypes
from node.features.media.derived_files import DERIVED_POOL, DerivedFiles
from node.features.media.editor import PhotoEditor
from node.features.media.job_runner import JobRunner, Tries
from node.features.media.part_receiver import PartReceiver
from node.features.media.remaker import Remaker
from node.features.video.early_copies import EarlyCopies
from node.features.video.remake import VideoRemaker
from node.features.video.tasks import VideoTasks
from node.images.worker_pool import Pool
from node.social.newcomers import DAY_MS

ALBUM_NICE: Final = 5  # Such a worker gets a quarter of a core that requests would fill.


def install_reads(app: ReadApp) -> None:
    app.serve(files_api.routes)


def install(app: App) -> None:
    node, settings = app.node, app.node.settings.media
    database, directory, work = node.database, node.directory, node.directory.work
    fetching, receiver = node.get(BlobServices).fetching, node.get(UploadReceiver)
    files, video_tasks = node.get(PhotoFiles), node.get(VideoTasks)
    photos = node.get(Pool).settings
    album_pool = app.open_pool(replace(photos, workers=max(1, photos.workers // 2), nice=ALBUM_NICE))
    jobs = JobRunner(
        database, receiver, node.blobs, fetching, node.get(Pool), album_pool, work,
        f"{directory.identity.node_id}/{directory.boots}", settings.workers or max(2, photos.workers),
        Tries(settings.job_attempts_max, int(settings.job_backoff_s * 1000)), video_tasks,
        node.get(SiteChecks), node.get(EarlyCopies).prepare,
        int(node.settings.moderation.new_account_days * DAY_MS),
    )  # fmt: skip
    pool = app.open_pool(DERIVED_POOL)  # its own, so that new photos never wait for larger sizes
    derived = DerivedFiles(database, receiver, files, pool, work, jobs.running_for_posts)
    remaker = Remaker(
        database, receiver, files, pool, work,
        lambda: bool(jobs.statistics().running or derived.statistics().waiting),
        VideoRemaker(database, receiver, video_tasks, node.engine.leads),
    )  # fmt: skip
    parts = PartReceiver(database, node.blobs, receiver, fetching, AcceptedTypes(settings))
    editor = PhotoEditor(receiver, files, node.get(Pool), node.get(SiteChecks).lists, work)
    app.add(jobs, derived, remaker, parts, editor)
    app.peers.append(jobs)
    node.engine.on_changes(derived.changed)
    app.starts.append(parts.run)
    app.lead(jobs)
    app.lead(remaker)
    app.run(derived.run)
    app.expire(has_come(upload_commands.next_expiry_ms), upload_commands.ExpireUploads())
    app.expire(
        has_come(resumable_upload_commands.next_expiry_ms), resumable_upload_commands.ExpireResumable()
    )
    app.serve(
        addresses_api.routes,
        admin_api.routes,
        api.routes,
        tus_api.routes,
        uploads_api.routes,
    )
