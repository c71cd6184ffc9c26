"""`heliograph cluster promote`: makes a stopped standby the site.

It is a recovery (`cluster.members.recovery`) that also restores the cluster's secret and ends all sessions.
Every step can be repeated. A file notes that the promotion has begun, and the node does not start until the
file says that it has finished.
"""

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

import msgspec

from cluster.members import meta_rows
from cluster.members.recovery import Progress, RecoveryPlan, open_stores
from cluster.members.recovery import plan as recovery_plan
from cluster.peers import certificates
from cluster.peers.certificates import BadCertificate
from node.membership import standby_files
from node.membership.standby_files import BEGUN, FINISHED, RecoveryPoint, age_s
from node.membership.standby_mirror import files_in_use
from node.operations.backups.missing_photos import MissingPhoto, photos_of
from node.operations.backups.seal import Sealed, WrongPassphrase, unseal
from node.operations.maintenance import recovery
from node.runtime.cluster_secret import SecretLost, restore_secret
from node.runtime.purpose_keys import EDGE_KEYS
from node.runtime.tokens import SECRET_BYTES
from node.social import blob_references
from node.social.encodings import video_blobs
from node.social.keys import USER_ROWS, UserKey
from node.social.media import remote_file
from node.social.photo_sizes import files_of
from node.social.records import MEDIA, SESSIONS, USERS
from node.social.session_details import (
    PUSH_SUBSCRIPTIONS,
    SESSION_DETAILS,
    PushSubscriptionKey,
    SessionDetailsKey,
)
from storage.blobs import Blobs
from storage.ids import partition_of
from storage.keys import after
from storage.rows import Overlay, Reader
from storage.shard import Shard, Snapshot

LISTED_MAX: Final = 10_000  # photos; further missing files are only counted
USER_PREFIX_BYTES: Final = 11  # partition, family and user


class CannotPromote(Exception):
    """The message says why, and what the operator can do."""


class Loss(msgspec.Struct, frozen=True):
    files: int  # in use
    files_missing: int
    photos: tuple[MissingPhoto, ...]


class PromotionPlan(msgspec.Struct, frozen=True):
    node: str
    state: str  # of an earlier promotion: empty, BEGUN or FINISHED
    entry_age_s: float | None  # as in `cluster.standby_status.StandbyStatus`
    blob_age_s: float | None
    newest_write_ms: int | None
    revoked: tuple[str, ...]  # the other members
    answering: tuple[str, ...]  # of them, nodes of the old site that still run
    has_passphrase: bool
    loss: Loss


class PromotionResult(msgspec.Struct, frozen=True):
    node: str
    sessions_ended: int
    loss: Loss


def plan(data: Path, *, now_ms: int) -> PromotionPlan:
    """Report what a promotion would lose. Raises CannotPromote, and the errors of `recovery.recover`."""
    planned, state = recovery_plan(data), standby_files.promotion(data)
    with open_stores(data) as (directory, shards, _), Snapshot(shards) as rows:
        edges = {node.hex() for node in meta_rows.edges(rows)}
        is_standby = meta_rows.was_standby(rows, directory.node_id)
        has_passphrase = bool(meta_rows.sealed_secrets(rows))
    if not state:
        _check(planned, is_standby)
    site = tuple(other for other in planned.others if other.node not in edges)
    point = standby_files.read_points(data).get(planned.node, RecoveryPoint())
    return PromotionPlan(
        node=planned.node,
        state=state,
        entry_age_s=age_s(point.rows_ms, now_ms),
        blob_age_s=age_s(point.blobs_ms, now_ms),
        newest_write_ms=planned.last_at_ms,
        revoked=tuple(other.node for other in planned.others),
        answering=tuple(recovery.running_members(msgspec.structs.replace(planned, others=site))),
        has_passphrase=has_passphrase,
        loss=_find_loss(data),
    )


def _check(planned: RecoveryPlan, is_standby: bool) -> None:
    if empty := sum(not partition.voters for partition in planned.partitions if planned.others):
        raise CannotPromote(f"{planned.data} has never received {empty} partitions: restore a backup instead")
    if not is_standby:
        raise CannotPromote(
            f"{planned.data} is not a standby, or has not received the site's data. After the loss of a "
            "majority, other nodes use `heliograph cluster recover`"
        )


def unseal_secret(data: Path, passphrase: str) -> bytes:
    """Return the cluster's secret from the rows of a stopped standby. Raises CannotPromote."""
    with open_stores(data) as (_, shards, _), Snapshot(shards) as rows:
        sealed = meta_rows.sealed_secrets(rows)
    for text in sealed:
        try:
            return unseal(msgspec.json.decode(text, type=Sealed), passphrase)
        except (WrongPassphrase, ValueError):
            continue
    raise CannotPromote(
        "this is neither the standby's passphrase nor that of the site's last backup. Nothing was changed; "
        "--from takes the secret from a backup or from `keys export`"
    )


def check_secret(data: Path, secret: bytes) -> None:
    """Raises SecretLost unless this is the whole secret of the cluster. A standby's own file has a part."""
    with open_stores(data) as (_, shards, _), Snapshot(shards) as rows:
        cluster = meta_rows.cluster(rows)
    if cluster is None or len(secret) != SECRET_BYTES:
        raise SecretLost("this is not the cluster's secret, which standbys and edge nodes do not have")
    try:
        certificates.open_key(cluster.ca, cluster.ca_key, secret)
    except BadCertificate:
        raise SecretLost("this is the secret of another site. Nothing was changed") from None


def promote(data: Path, secret: bytes, *, now_ms: int, report: Progress) -> PromotionResult:
    """Carry out the promotion. Raises SecretLost, and the errors of `recovery.recover`."""
    check_secret(data, secret)
    standby_files.note_promotion(data, BEGUN)
    restore_secret(data, secret)
    recovered = recovery.recover(data, now=now_ms / 1000, report=report)
    ended = 0
    with open_stores(data) as (directory, shards, _):
        for number, shard in enumerate(shards):
            report("sessions", number, len(shards))
            ended += _end_sessions(shard, range(number, directory.identity.partition_count, len(shards)))
        (directory.keys / EDGE_KEYS).unlink(missing_ok=True)
    loss = _find_loss(data)
    standby_files.note_promotion(data, FINISHED)
    return PromotionResult(recovered.node, ended, loss)


def _end_sessions(shard: Shard, partitions: Iterable[int]) -> int:
    """Delete all sessions, because a lost write may have ended any of them. The rows can change without a
    command, since nodes that join after a recovery get a snapshot."""
    count = 0
    transaction = shard.begin()
    rows = Overlay(transaction)
    try:
        for partition in partitions:
            with shard.reading() as stored:
                keys = [key for user in _users(stored, partition) for key, _ in SESSIONS.scan(stored, user)]
            for key in keys:
                SESSIONS.delete(rows, key)
                SESSION_DETAILS.delete(rows, SessionDetailsKey(key.user, key.session))
                PUSH_SUBSCRIPTIONS.delete(
                    rows, PushSubscriptionKey(partition_of(key.user), key.user, key.session)
                )
            count += len(keys)
        rows.flush()
    except BaseException:
        transaction.abort()
        raise
    transaction.commit()
    return count


def _users(rows: Reader, partition: int) -> Iterator[int]:
    """Yield the users who have rows in the partition, without reading all these rows."""
    family = partition.to_bytes(2, "big") + bytes([USER_ROWS])
    start = family
    while (row := next(iter(rows.scan(start, after(family))), None)) is not None:
        prefix = bytes(row[0][:USER_PREFIX_BYTES])
        yield int.from_bytes(prefix[len(family) :], "big")
        start = after(prefix)


# --- missing photos ------------------------------------------------------------------------------------
def _find_loss(data: Path) -> Loss:
    files = missing = 0
    photos: dict[object, MissingPhoto] = {}

    def add(photo: MissingPhoto) -> None:
        if len(photos) < LISTED_MAX:
            photos.setdefault((photo.username, photo.posts), photo)

    with open_stores(data) as (directory, shards, _), Snapshot(shards) as rows:
        store = Blobs(directory.blobs, directory.staging, directory.quarantine, reads_only=True)
        for partition in range(directory.identity.partition_count):
            beyond = b""
            while digests := files_in_use(rows, partition, beyond, recovery.FILES_AT_ONCE):
                beyond = digests[-1]
                files += len(digests)
                for digest, index in zip(digests, store.indexes(digests), strict=True):
                    if not index:
                        missing += 1
                        for photo in photos_of(rows, [digest]):
                            add(photo)
            for photo in _without_blob_rows(rows, partition):
                files, missing = files + 1, missing + 1
                add(photo)
    return Loss(files, missing, tuple(photos.values()))


def _without_blob_rows(rows: Reader, partition: int) -> Iterator[MissingPhoto]:
    """Yield the files of posts that arrived without the rows of their blobs, which are in other
    partitions."""
    for user in _users(rows, partition):
        account = USERS.get(rows, UserKey(user))
        for _, medium in MEDIA.scan(rows, user):
            if account is None or medium.state != "ready" or not medium.posts or remote_file(medium):
                continue
            for digest in {medium.original, *files_of(medium.variants, ()).values(), *video_blobs(medium)}:
                if digest and not blob_references.is_known(rows, digest):
                    yield MissingPhoto(account.username, tuple(map(str, medium.posts)), digest.hex())
