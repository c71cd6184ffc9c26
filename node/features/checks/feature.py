"""Installs the checks of texts and pictures, their tasks, and the admins' routes for their lists."""

from node.blobs.worker_files import PhotoFiles
from node.features.checks import admin_api
from node.features.checks.classifier import Classifier
from node.features.checks.forbidden_word_commands import ForbiddenWordKey
from node.features.checks.hash_list_commands import HashListKey
from node.features.checks.picture_lists import CHECK_POOL, PictureLists
from node.features.checks.publishing import check_command
from node.features.checks.site_checks import SiteChecks
from node.features.checks.texts import TextChecks
from node.features.installation import App
from node.runtime.caller import PublishingRules
from node.runtime.remote_lookup import RemoteLookup


def install(app: App) -> None:
    node, settings = app.node, app.node.settings.moderation
    pool, folder = app.open_pool(CHECK_POOL), node.directory.cache / "hash-lists"
    lists = PictureLists(node.database, pool, folder, classifies=settings.has_classifier)
    texts = TextChecks(node.database)
    classifier = Classifier(
        settings,
        node.database,
        node.get(PhotoFiles),
        pool,
        node.directory.work,
        lambda: node.get(RemoteLookup),
    )
    app.add(SiteChecks(texts, lists, classifier))
    app.add(PublishingRules(check_command))
    node.engine.on_rows(lists.rows_changed, HashListKey.KIND)
    node.engine.on_rows(texts.rows_changed, ForbiddenWordKey.KIND)
    node.engine.on_installed(lambda _: lists.wake())
    node.engine.on_installed(lambda _: texts.wake())
    app.run(lists.run)
    app.lead(classifier)
    app.serve(admin_api.routes)
