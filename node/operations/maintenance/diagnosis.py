"""Finds what commonly goes wrong in a small installation, and says what to do about it; pure.

Each check is given what it needs as values, and returns a finding. A check that does not apply returns None.
"""

from collections.abc import Iterable
from ipaddress import ip_address
from typing import TYPE_CHECKING, Final, Literal
from urllib.parse import urlsplit

import msgspec

from cluster.late_imports import LateModule
from node.operations.maintenance.deployment import BY_HAND, Deployment
from storage.file_system_type import NETWORK_TYPES

if TYPE_CHECKING:
    from cryptography import x509
else:
    x509 = LateModule("cryptography.x509")

DAY_MS: Final = 24 * 3600 * 1000
BACKUP_DAYS_MAX: Final = 7  # a week of photos is the most that people forgive
CERTIFICATE_DAYS_MIN: Final = 14  # Let's Encrypt's certificates are renewed 30 days before they expire
RENEW: Final = "renew it, and find out why that does not happen by itself"
ORDERING: Final = "wait a minute"
PURGE_MS_MAX: Final = 15_000  # a purge is sent within three seconds
VOLATILE_TYPES: Final = ("tmpfs", "ramfs")
CONTAINER_TYPES: Final = ("overlay", "aufs")
# USB disks as they are sold, and folders that a virtual machine shares with its host.
FOREIGN_TYPES: Final = (
    *("vfat", "exfat", "ntfs", "ntfs3", "fuseblk"),
    *("9p", "drvfs", "vboxsf", "fuse.vmhgfs-fuse", "prl_fs"),
)
FREE_BYTES_MIN: Final = 1 << 30  # with less, a stopped node may be unable to start


class Finding(msgspec.Struct, frozen=True):
    """The result of one check."""

    check: str  # "backup", "clock", …
    ok: bool
    found: str  # the evidence
    advice: str = ""  # what to do; empty if the check succeeded


# Whether X-Forwarded-* headers were used; "ignored": their sender is not a trusted proxy.
Forwarded = Literal["used", "ignored", "absent"]


class Connection(msgspec.Struct, frozen=True):
    """How the node sees the request."""

    address: str  # the client's; of an IPv6 address its network
    https: bool
    forwarded: Forwarded


class Diagnosis(msgspec.Struct, frozen=True):
    findings: tuple[Finding, ...]
    public_url: str
    photo_bytes_max: int


class BackupStatus(msgspec.Struct, frozen=True):
    """The state of automatic backups. Times are in RFC 3339."""

    state: str  # "off" | "waiting" | "scheduled" | "running" | "checking" | "failing"
    node_id: str | None  # of the node that makes them
    destination: str | None
    every_hours: float | None
    last_backup: str | None  # the last one that was verified
    last_backup_at: str | None
    last_trial_restore_at: str | None
    next_at: str | None
    failures: int  # attempts in a row
    overdue: bool
    cause: str | None
    problem: str | None


def fine(check: str, observation: str) -> Finding:
    return Finding(check, True, observation)


def problem(check: str, observation: str, advice: str) -> Finding:
    return Finding(check, False, observation, advice)


def check_proxy(unlisted: str, trusted: Iterable[str], deployment: Deployment = BY_HAND) -> Finding | None:
    """`unlisted`: an address that sends X-Forwarded-* headers, but is not trusted. A client on the internet
    can send them as well, so only addresses of the own network count."""
    if unlisted and _is_local(unlisted):
        return problem(
            "proxy",
            f"the proxy at {unlisted} is not in http.trusted_proxies, so all people share one rate limit",
            f"set http.trusted_proxies to {unlisted} and {deployment.restart}",
        )
    listed = ", ".join(trusted)
    return fine("proxy", f"trusted: {listed}") if listed else None


def _is_local(address: str) -> bool:
    try:
        return ip_address(address).is_private
    except ValueError:
        return False


def check_public_url(url: str, deployment: Deployment = BY_HAND, *, is_public: bool) -> Finding | None:
    """`is_public`: the node serves others than this machine."""
    if not url:
        if not is_public:
            return None
        return problem(
            "public URL",
            "http.public_url is not set, so links in invitations may not work for others",
            "set http.public_url to the address that people type",
        )
    parts = urlsplit(url)
    if parts.scheme == "http" and not _is_own_host(parts.hostname or ""):
        return problem(
            "public URL",
            f"{url} is not encrypted, so anybody in the same Wi-Fi can read passwords",
            f"{deployment.domain}, or use a proxy with a certificate (docs/operators/https.md)",
        )
    return fine("public URL", url)


def _is_own_host(host: str) -> bool:
    return host == "localhost" or host.endswith(".localhost") or (host[:1].isdigit() and _is_local(host))


def check_clock(trouble: str | None, *, is_synchronised: bool | None) -> Finding | None:
    """`trouble`: as `node.membership.clock_check` describes it. `is_synchronised`: None if it is unknown."""
    if trouble:
        return problem("clock", trouble, "set the clock, and install chrony so that it stays right")
    if is_synchronised is None:
        return None
    if not is_synchronised:
        return problem("clock", "nothing keeps this machine's clock right", "install and start chrony")
    return fine("clock", "synchronised")


def check_disk(full: str, warning: str, free_bytes: int) -> Finding:
    if full:
        return problem("disk", f"uploads are rejected: {full}", "delete something, or use a larger disk")
    if warning:
        return problem("disk", f"space is running out: {warning}", "free some space, or use a larger disk")
    return fine("disk", f"{free_bytes / 2**30:,.1f} GiB free")


def check_free_space(free_bytes: int) -> Finding:
    """Check the disk of a node that is stopped."""
    few = free_bytes < FREE_BYTES_MIN
    return check_disk("", f"{free_bytes >> 20} MiB are free" if few else "", free_bytes)


def check_file_system(kind: str) -> Finding:
    if kind in NETWORK_TYPES:
        return problem(
            "file system",
            f"the data is on a network file system ({kind}), which damages it when the connection breaks",
            "stop the node and move its data to a disk of this machine",
        )
    if kind in VOLATILE_TYPES:
        return problem(
            "file system",
            f"the data is in memory ({kind}) and is lost when the machine restarts",
            "stop the node and move its data to a disk",
        )
    if kind in CONTAINER_TYPES:
        return problem(
            "file system",
            f"the data is inside of a container ({kind}) and is deleted with it",
            "mount a volume at the data directory, and copy the data there first",
        )
    if kind in FOREIGN_TYPES:
        return problem(
            "file system",
            f"the data is on a file system ({kind}) that lacks permissions, or does not sync reliably",
            "stop the node and move its data to a disk with ext4, XFS or Btrfs",
        )
    return fine("file system", kind or "unknown")


def check_automatic_backups(status: BackupStatus) -> Finding | None:
    if status.problem:
        return problem(
            "backup", status.problem, "correct that; `heliograph backup status` shows the next attempt"
        )
    if status.state == "waiting":
        return problem(
            "backup",
            "backup.destination is set, but no node makes automatic backups yet",
            "set it on a node that is no edge node, and upgrade all nodes",
        )
    if status.state == "off":
        return None
    last = status.last_backup_at
    return fine("backup", f"automatic; the last is of {last}" if last else "the first one is being made")


def check_backup(
    last_ms: int, created_ms: int, now_ms: int, deployment: Deployment = BY_HAND, *, has_posts: bool
) -> Finding | None:
    """`last_ms`: when the last backup succeeded, 0 if none did; `created_ms`: when the node was made."""
    if not has_posts:
        return None
    if last_ms > now_ms + DAY_MS:
        observation = "the last backup is dated in the future, so its age is unknown"
        return problem("backup", observation, "check the clock, and make a backup")
    days = max(0, now_ms - (last_ms or created_ms)) // DAY_MS
    if days <= BACKUP_DAYS_MAX:
        return fine("backup", f"{days} days old") if last_ms else None
    observation = f"the last backup is {days} days old" if last_ms else f"no backup was made in {days} days"
    return problem("backup", observation, deployment.backups)


def check_certificate(pem: bytes, host: str, now_ms: int) -> Finding:
    """Check the certificate of `http.tls_cert`. `host`: that of the public URL; empty if there is none."""
    try:
        certificate = x509.load_pem_x509_certificate(pem)
    except ValueError as error:
        return problem("certificate", f"http.tls_cert cannot be read: {error}", "use a PEM file")
    days = (int(certificate.not_valid_after_utc.timestamp() * 1000) - now_ms) // DAY_MS
    if host and not _covers(certificate, host):
        return problem("certificate", f"it is not valid for {host}", f"get a certificate for {host}")
    return certificate_age(days)


def check_ordered_certificate(
    left_ms: int | None,
    trouble: str,
    *,
    is_ordering: bool = False,
    is_put_off: bool = False,
    explanation_url: str = "",
) -> Finding:
    """Check the certificate of `acme.domain`. `left_ms`: until it expires; None if there is none yet.
    `trouble`: why the last order failed. `is_put_off`: the CA has asked for a pause. `explanation_url`: of
    the CA's advice on the renewal."""
    state = "there is none yet" if left_ms is None else f"valid for {left_ms // DAY_MS} days"
    if left_ms is not None and left_ms <= 0:
        state = "it has expired"
    if explanation_url:
        state += f" (the CA explains the time of its renewal at {explanation_url} )"
    if trouble:
        advice = "remove the cause, then run `heliograph node renew-certificate`"
        if is_put_off:
            advice = "wait until then; the node orders again by itself"
        observation = f"{state}, and the last order failed: {trouble}"
        return problem("certificate", observation, ORDERING if is_ordering else advice)
    if left_ms is None or left_ms <= 0:
        return problem("certificate", f"{state}, and one is being ordered", ORDERING)
    return fine("certificate", state)


def unreadable_certificate(path: str, reason: str) -> Finding:
    """`path`: http.tls_cert. The node has read it at its start, and fails at the next one."""
    observation = f"http.tls_cert, {path}, cannot be read any more: {reason}"
    return problem("certificate", observation, "restore the file, or let the node's user read it")


def certificate_age(days: int) -> Finding:
    """`days` until the certificate expires."""
    if days < CERTIFICATE_DAYS_MIN:
        observation = f"it expires in {days} days" if days >= 0 else "it has expired, so browsers warn people"
        return problem("certificate", observation, RENEW)
    return fine("certificate", f"valid for {days} days")


def _covers(certificate: x509.Certificate, host: str) -> bool:
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return False
    known = names.get_values_for_type(x509.DNSName)
    addresses = [str(address) for address in names.get_values_for_type(x509.IPAddress)]
    return host in known or host in addresses or f"*.{host.partition('.')[2]}" in known


def check_open_files(limit: int, needed: int, deployment: Deployment = BY_HAND) -> Finding:
    """`limit`: the open files that the operating system allows the node."""
    if limit < needed:
        return problem(
            "open files",
            f"the node may open {limit} files, and needs {needed} for http.connections_max and "
            "http.event_streams_max",
            deployment.open_files.format(needed=needed) + ", or lower one of them",
        )
    return fine("open files", f"{limit} allowed")


def unreadable_file(setting: str, path: str, deployment: Deployment) -> Finding:
    return problem("files", f"the node cannot read {setting}, {path}", deployment.access)


def check_purges(trouble: str, waiting_ms: int) -> Finding:
    """`trouble`: why this node cannot purge. `waiting_ms`: the age of the oldest purge, whichever node is to
    send it."""
    advice = "check http.purge_url and http.purge_header_file on every node; purges are repeated"
    exposed = "so deleted and private files may still be public at the CDN"
    if trouble:
        return problem("cdn", f"purges fail, {exposed}: {trouble}", advice)
    if waiting_ms > PURGE_MS_MAX:
        return problem("cdn", f"a purge has been waiting for {waiting_ms // 1000} s, {exposed}", advice)
    return fine("cdn", "no purge is failing")


def check_admin(setup_url: str) -> Finding | None:
    """`setup_url`: the link for the first admin; empty if there is one."""
    if not setup_url:
        return None
    return problem("admin", "nobody administers this site yet", f"open {setup_url}")


def check_mail(host: str, trouble: str) -> Finding | None:
    """`trouble`: why the last mail could not be sent; empty if it was, or if there was none."""
    if not host:
        return None
    if not trouble:
        return fine("mail", f"sent through {host}")
    advice = "check the settings under `mail`, then run `heliograph mail test` with your address"
    return problem("mail", f"{host} did not accept the last mail: {trouble}", advice)


def check_search(state: str, *, is_late: bool) -> Finding:
    """`state`: of the search index, in words."""
    if not is_late:
        return fine("search", f"the index is {state}")
    advice = "free some disk space; if it stays behind, run `heliograph node reindex` and look into the log"
    return problem("search", f"new posts cannot be found: the index is {state}", advice)


def check_videos(deployment: Deployment = BY_HAND, *, is_supported: bool) -> Finding:
    if is_supported:
        return fine("videos", "supported")
    return problem("videos", "videos are rejected", deployment.install("video"))


def check_classifier(model: str, deployment: Deployment, *, is_supported: bool) -> Finding | None:
    if not model or is_supported:
        return None
    observation = "moderation.classifier_model is set, but onnxruntime is missing, so no photo is classified"
    return problem("classifier", observation, deployment.install("classifier"))
