"""Installs the routes for reports, cases and legal holds, the count of open cases, the watch for floods of
sign-ups, and the tasks that end holds and delete what is due."""

from functools import partial

from node.features.checks.edit_locks import EditLocks
from node.features.installation import App, ReadApp
from node.features.moderation import (
    api,
    groups_api,
    legal_api,
    legal_pages,
    pages,
    reports_api,
    reports_pages,
)
from node.features.moderation.case_commands import count_open, has_open_item
from node.features.moderation.decision_commands import DeleteRemoved, next_removed_ms
from node.features.moderation.evidence import EvidenceSecret
from node.features.moderation.legal_hold_commands import EndDueHold, is_due
from node.features.moderation.tasks import apply_retention, watch_for_flood
from node.features.sign_up.actions import SignUps
from node.runtime.caller import is_moderator
from node.runtime.tokens import derive
from node.social.keys import SITE_PARTITION


def install_reads(app: ReadApp) -> None:
    app.web.counts["cases"] = lambda rows, signed: (
        count_open(rows, signed.user) if is_moderator(signed) else 0
    )


def install(app: App) -> None:
    app.add(EvidenceSecret(derive(app.secret, "evidence")), EditLocks(has_open_item))
    app.node.get(SignUps).watchers.append(partial(watch_for_flood, app.node))
    app.when_due(next_removed_ms, DeleteRemoved(), every_s=60, event="removed_posts_deleted")
    app.expire(lambda rows, partition, now: partition == SITE_PARTITION and is_due(rows, now), EndDueHold())
    app.run(apply_retention, app.node.database)
    app.serve(
        api.routes,
        groups_api.routes,
        legal_api.routes,
        legal_api.key_routes,
        legal_pages.routes,
        pages.routes,
        reports_api.routes,
        reports_pages.routes,
    )
