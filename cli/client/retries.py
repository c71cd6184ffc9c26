"""Requests that any node of the site can answer: if one does not, the next one is asked."""

import time
from collections.abc import Callable
from functools import partial
from typing import Any, Final
from uuid import uuid4

from cli.client.admin_client import failure
from cli.client.api_client import ApiClient, decoded
from cli.client.output import UNREACHABLE, Failure, note

BUSY: Final = (408, 429, 500, 502, 503, 504)  # worth a retry
RETRY_DELAY_S: Final = 0.5  # doubles with each round over all nodes
RETRY_DELAY_S_MAX: Final = 15.0
GIVE_UP_S: Final = 600.0  # without a response
WAIT_S_MAX: Final = 3600.0  # that a rate limit may ask for


def steady_call[T](api: ApiClient, method: str, path: str, kind: type[T], **request: Any) -> T:
    """Like `ApiClient.call`, but continues after interruptions, if a node has responded before. A command
    whose first request gets no response probably has the wrong URL."""
    if not api.has_answered:
        return api.call(method, path, kind, **request)
    if method == "POST":
        request["headers"] = {"Idempotency-Key": str(uuid4())} | request.get("headers", {})
    return decoded(steady(api, method, path, **request), kind)


def steady(
    api: ApiClient,
    method: str,
    path: str,
    *,
    advice: str = "",
    on_limit: Callable[[str], None] | None = None,
    **request: Any,
) -> Any:
    """Send a request until a node answers it, and return the response, whatever its status. The arguments are
    those of `ApiClient.answer`; a POST needs an `Idempotency-Key`, so that it takes effect once. Raises
    Failure after GIVE_UP_S, with the `advice` in its message. With `on_limit`, which gets the note about a
    rate limit, it waits as long as the limit asks for."""
    since, delay_s = time.monotonic(), RETRY_DELAY_S
    while True:
        at = api.at
        try:
            answer = api.answer(method, path, **request)
            # An earlier try may still be running, such as an upload that is copied over a slow link.
            is_running = answer.status_code == 409 and b'"request_in_progress"' in answer.content
            if answer.status_code not in BUSY and not is_running:
                return answer
            trouble = failure(answer.status_code, answer.content)
            wait_s = float(answer.headers.get("Retry-After", "0"))
            if answer.status_code == 429 and (on_limit or wait_s <= WAIT_S_MAX):
                (on_limit or note)(f"waiting for {wait_s:.0f} s: {trouble.message}")
                time.sleep(max(wait_s, RETRY_DELAY_S))
                since = time.monotonic()
                continue
        except Failure as error:
            if error.exit_code != UNREACHABLE:
                raise
            trouble, wait_s = error, 0.0
        if time.monotonic() > since + GIVE_UP_S or wait_s > WAIT_S_MAX:
            raise (
                Failure(f"{trouble.message.rstrip('.')}. {advice}", trouble.exit_code) if advice else trouble
            )
        if trouble.exit_code == UNREACHABLE and api.move_on(at):
            note(f"{trouble.message} Continuing at {api.at}")
        elif delay_s == RETRY_DELAY_S:
            note(f"trying again: {trouble.message}")
        time.sleep(max(delay_s, wait_s))
        delay_s = min(RETRY_DELAY_S_MAX, 2 * delay_s)


resuming: Final = partial(steady, advice="Run the same command again to continue")
