"""Decides whether a transfer is too slow, or only waits while others fill the link. Pure.

Many clients send one upload after the other, so the minimum rate applies to the connection. A stream that is
dead looks the same as one that waits, so the number of periods that it may wait is limited.
"""

from typing import Final

from node.runtime.problems import Problem
from node.runtime.settings import Http
from node.server.http2.frames import Frames

PERIODS_MAX: Final = 60  # of `body_stall_s` or `send_stall_s`
PROXY_PERIODS_MAX: Final = 12  # the connection of a proxy is always busy, so that proves less


def periods_max(frames: Frames) -> int:
    return PROXY_PERIODS_MAX if frames.is_proxy else PERIODS_MAX


class UploadProgress:
    """The progress of one body. Its reader subtracts the time that it waits from `left_s`."""

    def __init__(self, frames: Frames, settings: Http) -> None:
        self._frames = frames
        self._settings = settings
        self._bytes = self._periods = 0  # since the body last reached the minimum
        self._begin_period()

    def _begin_period(self) -> None:
        self.left_s = self._settings.body_stall_s
        self._link_bytes, self._was_blocked = self._frames.uploaded_bytes, self._frames.is_window_full

    def received(self, count: int) -> None:
        self._bytes += count
        if self._bytes >= self._settings.body_stall_bytes:
            self._bytes = self._periods = 0
            self._begin_period()

    def extend(self, is_sending: bool) -> None:
        """Begin another period, or raise Problem too_slow. `is_sending`: responses fill the link, and delay
        the frames that let the client go on."""
        frames, bytes_min = self._frames, self._settings.body_stall_bytes
        is_blocked = is_sending or self._was_blocked or frames.is_window_full
        has_advanced = frames.uploaded_bytes - self._link_bytes >= bytes_min
        self._periods += 1
        if not (is_blocked or has_advanced) or self._periods >= periods_max(frames):
            seconds = self._periods * self._settings.body_stall_s
            raise Problem("too_slow", f"fewer than {bytes_min} bytes came in {seconds:g} s")
        self._begin_period()
