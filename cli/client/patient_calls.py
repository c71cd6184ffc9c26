"""Requests that are repeated until a node answers them: it may restart, or limit how much a user sends."""

import time
from typing import Any, Final

from cli.client.admin_client import failure
from cli.client.api_client import ApiClient
from cli.client.output import UNREACHABLE, Failure, note
from cli.client.resumable import Patience

BUSY: Final = (408, 429, 500, 502, 503, 504)  # worth a retry
WAIT_S_MAX: Final = 3600.0  # that a node may ask for


def patient(api: ApiClient, method: str, path: str, **request: Any) -> Any:
    """Send a request as often as necessary; return the response. Raises Failure after a long time without
    one."""
    patience = Patience()
    while True:
        try:
            answer = api.answer(method, path, **request)
        except Failure as error:
            if error.exit_code != UNREACHABLE:
                raise
            patience.wait(error)
            continue
        if answer.status_code not in BUSY:
            return answer
        busy = failure(answer.status_code, answer.content)
        wait_s = float(answer.headers.get("Retry-After", "0"))
        if answer.status_code != 429:
            patience.wait(busy)
        elif wait_s > WAIT_S_MAX:
            raise Failure(f"{busy.message}. Run the same command again to continue", busy.exit_code)
        else:
            note(f"waiting for {wait_s:.0f} s: {busy.message}")
            time.sleep(wait_s)
