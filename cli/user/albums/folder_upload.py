"""Makes the albums of a plan and sends their files, a few at a time."""

import time
from contextlib import suppress
from threading import Lock, RLock, Thread
from typing import Any, Final

from cli.client.admin_client import failure
from cli.client.api_client import ApiClient
from cli.client.output import Failure, ProgressBar, note
from cli.client.priority import lower_priority
from cli.client.retries import resuming
from cli.user.albums.file_texts import day_of, sidecar_fields
from cli.user.albums.folder_plan import Choices, Plan, Target
from cli.user.albums.folder_scan import LocalFile, text_of
from cli.user.albums.report import Report
from cli.user.albums.time_left import TimeLeft
from node.images.probe import SNIFF_BYTES, sniff, sniff_video

WORKERS: Final = 4  # requests at once
LIMIT_NOTE_INTERVAL_S: Final = 60.0
BAD_FILE: Final = (413, 415, 422)  # statuses after which a raw file is sent in place of its photo
BAD_ALBUM: Final = (404, 409)


class Refused(Exception):
    """A file or an album was refused; others may still be accepted."""


class BadFile(Refused):
    pass


class FolderUpload:
    def __init__(
        self, api: ApiClient, plan: Plan, choices: Choices, report: Report, bar: ProgressBar
    ) -> None:
        self._api, self._plan, self._choices, self._report = api, plan, choices, report
        self._waiting = ((target, file) for target in plan.targets for file in target.files)
        self._time_left = TimeLeft(bar, [file.size for file in plan.files])
        self._lock, self._making = Lock(), RLock()
        self._noted_s = -LIMIT_NOTE_INTERVAL_S
        self._error: Exception | None = None  # ends the import

    def run(self) -> None:
        """Raises Failure if no further file would be accepted; then the report has those that are left."""
        # An interrupted command must not wait for threads that wait for a rate limit.
        workers = [Thread(target=self._work, daemon=True) for _ in range(WORKERS)]
        for worker in workers:
            worker.start()
        for worker in workers:
            worker.join()
        if self._error:
            for _, file in self._waiting:
                self._report.fail(file.path, "not sent, because the import has stopped")
            raise self._error

    def _work(self) -> None:
        lower_priority()
        while not self._error:
            with self._making:
                if (job := next(self._waiting, None)) is None:
                    return
                target, file = job
                with suppress(Refused, Failure):  # `_import` tries again, and reports it.
                    self._album_id(target)  # Albums are listed in the order in which they were made.
            try:
                self._import(target, file)
            except Exception as error:  # noqa: BLE001 - `run` raises it
                self._report.fail(file.path, str(error))
                self._error = error
            with self._lock:
                self._time_left.advance(file.size)

    def _import(self, target: Target, file: LocalFile) -> None:
        try:
            status = self._send(target, file)
        except (OSError, Refused) as error:
            self._report.fail(file.path, error if isinstance(error, OSError) else str(error))
            if file.raw and isinstance(error, BadFile):
                self._report.left_out.pop(file.raw.path, None)
                file.raw.rank = file.rank
                self._import(target, file.raw)
            return
        if status in ("added", "present"):
            with self._lock:
                self._report.counts[status] += 1
        else:
            self._report.skip(file.path, status)

    def _send(self, target: Target, file: LocalFile) -> str:
        """Return the status of the API, or `duplicate`."""
        self._check_size(file)
        blob, fields = file.read_blob(), sidecar_fields(file.path, file.sidecar)
        with self._lock:
            is_duplicate = blob in target.blobs
            target.blobs.add(blob)
        if is_duplicate and not fields:
            return "duplicate"
        fields |= {"name": text_of(file.path.name), "stamp": file.stamp, "index": str(file.rank)}
        for name, choice in (("again", self._choices.again), ("file_texts", self._choices.file_texts)):
            fields[name] = "" if choice is None else str(choice).lower()
        try:
            status = self._add(f"/v1/albums/{self._album_id(target)}/imports", file, fields)
        except Refused:
            target.blobs.discard(blob)
            raise
        return "duplicate" if is_duplicate else status

    def _add(self, path: str, file: LocalFile, fields: dict[str, str]) -> str:
        while True:
            if file.blob in self._plan.uploaded:
                answer = self._post(path, data=fields, files={"blob": (None, file.blob)})
                if answer.status_code == 422 and answer.json().get("detail", "").startswith("blob:"):
                    self._plan.uploaded.discard(file.blob)
                    continue
            else:
                with file.path.open("rb") as content:
                    answer = self._post(path, data=fields, files={"photo": ("photo", content)})
            status: str = _accepted(answer, BadFile if answer.status_code in BAD_FILE else Refused)["status"]
            self._plan.uploaded.add(file.blob)
            if status != "processing":  # The node has waited for half a minute.
                return status

    def _check_size(self, file: LocalFile) -> None:
        """A node that refuses a file for its size may close the connection before it has said so."""
        with file.path.open("rb") as content:
            head = content.read(SNIFF_BYTES)
        limits, is_video = self._plan.limits, not sniff(head) and sniff_video(head)
        bytes_max = limits.video_bytes_max if is_video else limits.photo_bytes_max
        if not bytes_max:
            raise BadFile("this site's albums take no videos")
        if file.size > bytes_max:
            raise BadFile(f"a {'video' if is_video else 'photo'} has at most {bytes_max} bytes on this site")

    def _album_id(self, target: Target) -> str:
        with self._making:
            if not target.album_id:
                body = {**self._choices.options, "again": self._choices.again}
                body["date"] = day_of(target.files[0].path, target.files[0].sidecar)
                answer = self._post("/v1/folders", json={**body, "path": target.path, "part": target.part})
                target.album_id = _accepted(answer, Refused)["album_id"]
            return target.album_id

    def _post(self, path: str, **request: Any) -> Any:
        return resuming(self._api, "POST", path, on_limit=self._note_limit, **request)

    def _note_limit(self, text: str) -> None:
        if time.monotonic() >= self._noted_s + LIMIT_NOTE_INTERVAL_S:
            self._noted_s = time.monotonic()
            note(text)


def _accepted(answer: Any, refusal: type[Refused]) -> Any:
    """Return the body of a response. Raises the refusal, or Failure if the import cannot go on."""
    if answer.is_success:
        return answer.json()
    error = failure(answer.status_code, answer.content)
    raise refusal(error.message) if answer.status_code in (*BAD_FILE, *BAD_ALBUM) else error
