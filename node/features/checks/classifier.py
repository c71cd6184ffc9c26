"""Has a classifier look at photos and videos after their publication: a program of the operator that is
called over HTTP, or a local model. It can only add findings to the queue of the moderators.

What waits are rows (`node/social/checked_media.py`), and the leader of their partition works through them. If
the classifier does not answer, they wait for up to a day.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec
import trio

from cluster.clock import now_ms
from cluster.late_imports import LateModule
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.blobs.worker_files import HINDERED, ORIGINAL, PhotoFiles, remove_folder
from node.features.checks.jobs import Classify
from node.images.variant_specs import ImageRefused
from node.images.worker_pool import FAILED_TRIES, Pool
from node.runtime import supervision
from node.runtime.database import Database
from node.runtime.leader_tasks import LeaderTask
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
from node.runtime.remote_lookup import RemoteLookup
from node.runtime.settings import Moderation
from node.social import checked_media
from node.social import media as media_rows
from node.social.checked_media import ToClassify, ToClassifyKey
from node.social.findings import CLASSIFIER, FINDINGS_MAX, Classified, Review
from node.social.photo_sizes import remote_name
from storage.ids import partition_of

if TYPE_CHECKING:
    import httpx
else:
    httpx = LateModule("httpx")

log = get_logger("checks")

SIZE: Final = 3  # of the variants: `large`, with up to 1080 pixels
PARALLEL_MAX: Final = 2
WAITING_MAX: Final = 100  # media that are looked at before the list is read again
RETRY_DELAY_MS: Final = 5000  # before the second attempt; doubles with each
RETRY_DELAY_MS_MAX: Final = 600_000
LIFE_MS: Final = 24 * 3600 * 1000  # then the medium is passed over
ANSWER_BYTES_MAX: Final = 64 << 10
TEXT_MAX: Final = 300  # characters of a finding
VALUES: Final = {"0..1": (0.0, 1.0), "-1..1": (-1.0, 1.0), "0..255": (0.0, 255.0)}
_LABEL: Final = re.compile(r"([^=/]+)(?:=([0-9.]+)(?:/([a-z_]+))?)?")


class ClassifierFailed(Exception):
    """The classifier gave no valid answer."""


class HookFinding(msgspec.Struct, frozen=True):
    category: str = "other"
    text: str | float | None = ""  # many programs send the number as it is


class HookAnswer(msgspec.Struct, frozen=True):
    """The response of the operator's program. Other fields are ignored."""

    findings: tuple[HookFinding, ...] | None


class Label(NamedTuple):
    """A result of a model. It is a finding from `threshold` on; above 1: never."""

    name: str
    threshold: float
    category: str


class Wait(NamedTuple):
    times: int
    until_ms: int


class ClassifierStatistics(msgspec.Struct, frozen=True):
    classified: int
    findings: int
    failed: int  # attempts
    passed_over: int  # media that were not classified within a day


class Classifier(LeaderTask):
    """Start `run` in the node's nursery; `rows_changed` and `leader_changed` receive the engine's events."""

    WAKING_KIND = ToClassifyKey.KIND

    def __init__(
        self,
        settings: Moderation,
        database: Database,
        photos: PhotoFiles,
        pool: Pool,
        folder: Path,
        remote: Callable[[], RemoteLookup],
    ) -> None:
        self._remote = remote
        self._settings = settings
        self._labels = labels_of(settings.classifier_labels)
        self._database = database
        self._photos = photos
        self._pool = pool
        self._folder = folder
        self._woken = trio.Event()
        self._waits: dict[int, Wait] = {}  # by medium
        self._classified = self._findings = self._failed = self._passed_over = 0

    def statistics(self) -> ClassifierStatistics:
        return ClassifierStatistics(self._classified, self._findings, self._failed, self._passed_over)

    async def run(self, partitions: Sequence[int]) -> None:
        """Run until cancelled."""
        limiter = trio.CapacityLimiter(PARALLEL_MAX)
        while True:
            self._woken = trio.Event()
            due = self._due(partitions)
            async with trio.open_nursery() as nursery:
                for media_id, waiting in due:
                    nursery.start_soon(self._look_at, media_id, waiting, limiter)
            if due:
                await self._database.visible(*{partition_of(media_id) for media_id, _ in due})
                continue
            next_ms = min((wait.until_ms for wait in self._waits.values()), default=None)
            delay_s = float("inf") if next_ms is None else max(0.1, (next_ms - now_ms()) / 1000)
            with trio.move_on_after(delay_s):
                await self._woken.wait()

    def _due(self, partitions: Sequence[int]) -> list[tuple[int, ToClassify]]:
        """Media to look at now, in the partitions that this node leads."""
        leads, now = self._database.router.engine.leads, now_ms()
        due: list[tuple[int, ToClassify]] = []
        waiting: dict[int, Wait] = {}
        with self._database.read() as rows:
            for partition in filter(leads, partitions):
                for media_id, unclassified in checked_media.waiting(rows, partition, 0, WAITING_MAX):
                    wait = self._waits.get(media_id)
                    if wait is not None:
                        waiting[media_id] = wait
                    if (wait is None or wait.until_ms <= now) and len(due) < WAITING_MAX:
                        due.append((media_id, unclassified))
        self._waits = waiting  # without those that were deleted, or that others lead now
        return due

    async def _look_at(self, media_id: int, waiting: ToClassify, limiter: trio.CapacityLimiter) -> None:
        async with limiter:
            findings: tuple[Review, ...] = ()
            try:
                findings = await self._classify(media_id, waiting.owner)
                self._classified += 1
                self._findings += len(findings)
            except Exception as error:  # noqa: BLE001  # the other media go on
                if not isinstance(error, (ClassifierFailed, ImageRefused, *FAILED_TRIES, *HINDERED)):
                    supervision.report("classifier", error, media=str(media_id))
                self._failed += 1
                reason = f"{type(error).__name__}: {error}"
                log.warning("classifier_failed", media=str(media_id), reason=reason)
                if isinstance(error, Postponed) or now_ms() < waiting.since_ms + LIFE_MS:
                    self._delay(media_id)
                    return
                self._passed_over += 1
            try:
                command = Classified(media_id, findings)
                await self._database.do(partition_of(media_id), command, grows=False)
                self._waits.pop(media_id, None)
            except (Refused, *HINDERED) as error:
                log.warning("classification_not_stored", media=str(media_id), reason=str(error))
                self._delay(media_id)

    def _delay(self, media_id: int) -> None:
        times = self._waits.get(media_id, Wait(0, 0)).times
        delay_ms = min(RETRY_DELAY_MS_MAX, RETRY_DELAY_MS << min(times, 20))
        self._waits[media_id] = Wait(times + 1, now_ms() + delay_ms)

    async def _classify(self, media_id: int, owner: int) -> tuple[Review, ...]:
        settings = self._settings
        with self._database.read() as rows:
            medium = media_rows.get(rows, owner, media_id)
        if medium is None or not medium.variants or not settings.has_classifier:
            return ()
        folder = self._folder / f"classify-{media_id}"
        try:
            if not await self._bring(medium.variants[SIZE].jpeg, folder):
                return ()
            picture = folder / ORIGINAL
            if settings.classifier_url:
                return await self._ask(await trio.to_thread.run_sync(picture.read_bytes))
            job = Classify(
                picture.absolute(),
                (folder / "into").absolute(),
                Path(settings.classifier_model).absolute(),
                settings.classifier_size,
                *VALUES[settings.classifier_values],
            )
            return self._findings_of((await self._pool.run(job)).scores)
        finally:
            with trio.CancelScope(shield=True):
                await trio.to_thread.run_sync(remove_folder, folder)

    async def _bring(self, digest: bytes, folder: Path) -> bool:
        """Put a picture into the folder. Returns False for one of another server that nobody can see."""
        if (name := remote_name(digest)) is None:
            await self._photos.bring(digest, folder)
            return True
        try:
            file = await self._remote().open_file(name)
        except Problem as problem:
            if problem.code == "not_found":
                return False
            raise ClassifierFailed(problem.detail) from None
        with file:
            await trio.Path(folder).mkdir(mode=0o700, parents=True, exist_ok=True)
            await trio.Path(folder / ORIGINAL).write_bytes(await trio.to_thread.run_sync(file.readall))
        return True

    async def _ask(self, picture: bytes) -> tuple[Review, ...]:
        """Return the findings of the operator's program. The address is a setting, so it may be a local
        one."""
        body = bytearray()
        timeout_s = self._settings.classifier_timeout_s
        # The client imports its libraries and reads the trusted certificates.
        client = await trio.to_thread.run_sync(lambda: httpx.AsyncClient(timeout=timeout_s, trust_env=False))
        try:
            with trio.fail_after(timeout_s):
                async with (
                    client,
                    client.stream(
                        "POST",
                        self._settings.classifier_url,
                        content=picture,
                        headers={"Content-Type": "image/jpeg", "Accept": "application/json"},
                    ) as answer,
                ):
                    if answer.status_code != 200:
                        raise ClassifierFailed(f"status {answer.status_code}")
                    async for chunk in answer.aiter_bytes():
                        body += chunk
                        if len(body) > ANSWER_BYTES_MAX:
                            raise ClassifierFailed(f"a response of more than {ANSWER_BYTES_MAX} bytes")
            findings = msgspec.json.decode(body, type=HookAnswer).findings or ()
        except trio.TooSlowError:
            raise ClassifierFailed(f"no response within {timeout_s:g} s") from None
        except (httpx.HTTPError, httpx.InvalidURL, msgspec.DecodeError) as error:
            raise ClassifierFailed(f"{type(error).__name__}: {error}") from error
        return tuple(
            Review(
                CLASSIFIER,
                finding.category.lower(),
                str("" if finding.text is None else finding.text)[:TEXT_MAX],
            )
            for finding in findings[:FINDINGS_MAX]
        )

    def _findings_of(self, scores: tuple[float, ...]) -> tuple[Review, ...]:
        if len(scores) != len(self._labels):
            raise ClassifierFailed(
                f"the model has {len(scores)} results, but there are {len(self._labels)} labels"
            )
        reviews = [
            Review(CLASSIFIER, label.category, f"{label.name}: {score:.0%}")
            for label, score in zip(self._labels, scores, strict=True)
            if score >= label.threshold
        ]
        return tuple(reviews[:FINDINGS_MAX])


def labels_of(texts: Iterable[str]) -> tuple[Label, ...]:
    """Return the labels in the setting `moderation.classifier_labels`, whose pattern was checked."""
    labels = []
    for text in texts:
        match = _LABEL.fullmatch(text)
        assert match is not None
        name, threshold, category = match.groups()
        labels.append(Label(name, float(threshold) if threshold else 2.0, category or "other"))
    return tuple(labels)
