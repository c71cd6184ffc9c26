"""Runs the checks of `heliograph doctor` on a running node."""

import ctypes
import os
import resource
from datetime import datetime
from importlib.util import find_spec
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from cluster.clock import now_ms
from node.features.copies.state import DOUBT, DOUBT_ADVICE, PAUSED, Copies
from node.features.discovery.index import DiscoveryIndex
from node.features.mail.sender import Sender
from node.features.sign_up.invitations import SiteInvitations, setup_url
from node.features.video import support as video_support
from node.membership.clock_check import clock_problem
from node.operations.admin.actions import last_backup_ms
from node.operations.admin.backup_status import read_status
from node.operations.admin.cluster_standby import check_standbys
from node.operations.maintenance import diagnosis
from node.operations.maintenance.deployment import deployment_of
from node.operations.maintenance.diagnosis import Finding
from node.runtime.listeners import files_needed
from node.runtime.node import Node
from node.runtime.settings_sources import named_files
from storage import presence
from storage.file_system_type import file_system_type
from storage.rows import Reader

LOCAL_HOSTS: Final = ("127.0.0.1", "::1", "localhost")
UNSYNCHRONISED: Final = 5  # TIME_ERROR of adjtimex(2)
TIMEX_BYTES: Final = 512  # more than struct timex has on any platform


def find_problems(node: Node, rows: Reader) -> tuple[Finding, ...]:
    """Return the results of all checks that apply, also of those that found nothing wrong."""
    http, space, now = node.settings.http, node.disk_space, now_ms()
    created_ms = int(datetime.fromisoformat(node.directory.identity.created).timestamp() * 1000)
    setup = node.get(SiteInvitations).first_admin_invitation()
    search = node.get(DiscoveryIndex).statistics()
    is_public = http.host not in LOCAL_HOSTS or bool(http.trusted_proxies or node.proxies.unlisted)
    deployment, model = deployment_of(node.settings), node.settings.moderation.classifier_model
    results = [
        diagnosis.check_admin(setup_url(node, setup) if setup else ""),
        diagnosis.check_public_url(http.public_url, deployment, is_public=is_public),
        diagnosis.check_proxy(node.proxies.unlisted, http.trusted_proxies, deployment),
        diagnosis.check_clock(clock_problem(node), is_synchronised=is_clock_synchronised()),
        diagnosis.check_disk(space.reason, space.warning, space.disk.free_bytes),
        diagnosis.check_file_system(file_system_type(node.directory.path)),
        diagnosis.check_automatic_backups(read_status(node, rows))
        or diagnosis.check_backup(
            last_backup_ms(rows),
            created_ms,
            now,
            deployment,
            has_posts=node.blobs.statistics().blobs > 0,
        ),
        diagnosis.check_mail(node.settings.mail.host, node.get(Sender).trouble),
        diagnosis.check_open_files(
            resource.getrlimit(resource.RLIMIT_NOFILE)[0], files_needed(node.settings), deployment
        ),
        diagnosis.check_search(search.describe(), is_late=search.is_late),
        diagnosis.check_videos(deployment, is_supported=not video_support.missing()),
        diagnosis.check_classifier(model, deployment, is_supported=find_spec("onnxruntime") is not None),
        *check_standbys(node),
    ]
    if evidence := node.get(Copies).evidence:
        observation = f"this site is a copy: {evidence}. {PAUSED}"
        results.insert(0, diagnosis.problem("copy", observation, node.get(Copies).advice))
    if node.get(Copies).is_roll_call_overdue:
        observation = f"deletions in the bucket wait for a roll call: {DOUBT}"
        results.append(diagnosis.problem("snapshot", observation, DOUBT_ADVICE))
    results += [
        diagnosis.unreadable_file(setting, str(path), deployment)
        for setting, path in named_files(node.settings).items()
        if setting != "http.tls_cert" and not _is_readable(path)
    ]
    if http.media_url:
        from node.features.cdn.purger import Purger

        purger = node.get(Purger)
        results.append(diagnosis.check_purges(purger.trouble(), purger.waiting_ms(rows)))
    if http.tls_cert:
        host = urlsplit(http.public_url).hostname or ""
        try:
            results.append(diagnosis.check_certificate(Path(http.tls_cert).read_bytes(), host, now))
        except OSError as error:
            results.append(diagnosis.unreadable_certificate(http.tls_cert, error.strerror or str(error)))
    if node.settings.acme.domain:
        from node.features.certificates.keeper import Keeper

        keeper = node.get(Keeper)
        left_ms = int(keeper.validity.until_s * 1000) - now if keeper.validity else None
        finding = diagnosis.check_ordered_certificate(
            left_ms, keeper.trouble, is_ordering=keeper.is_ordering, is_put_off=keeper.is_put_off,
            explanation_url=keeper.advice.explanation_url if keeper.advice else "",
        )  # fmt: skip
        results.append(finding)
    return tuple(result for result in results if result is not None)


def _is_readable(path: Path) -> bool:
    try:
        os.close(os.open(path, os.O_RDONLY | os.O_NONBLOCK))
    except OSError:
        return False
    return not presence.is_dir(path)


def is_clock_synchronised() -> bool | None:
    """Return whether a program such as chrony keeps the kernel's clock right; None if the state cannot be
    read, for example because a sandbox refuses the call."""
    try:
        adjtimex = ctypes.CDLL(None).adjtimex
    except (OSError, AttributeError):
        return None
    state: int = adjtimex(ctypes.create_string_buffer(TIMEX_BYTES))  # zeros: reads, and changes nothing
    return None if state < 0 else state != UNSYNCHRONISED
