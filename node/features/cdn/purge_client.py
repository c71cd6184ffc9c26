"""Asks a CDN to forget files. CDNs have no common API, so there are three forms (`http.purge_url`)."""

import re
from collections.abc import Sequence
from contextlib import aclosing
from typing import Final
from urllib.parse import quote

import httpx
import trio

from node.runtime.settings import Http
from node.runtime.text_input import NotText, first_line

TIMEOUT_S: Final = 20.0
ANSWER_BYTES_MAX: Final = 4096
_HEADER: Final = re.compile(r"([\w-]+): *([ -~]+)", re.ASCII)


class NotPurged(Exception):
    """The message names the CDN and the cause, and no secret."""


class PurgeRefused(NotPurged):
    """The CDN has rejected the request, and will do so again."""


class PurgeClient:
    def __init__(self, settings: Http) -> None:
        self._settings = settings
        self._client = httpx.AsyncClient(trust_env=False, timeout=None)
        self.aclose = self._client.aclose

    async def purge(self, urls: Sequence[str]) -> None:
        """Raises NotPurged."""
        settings = self._settings
        api, headers = settings.purge_url, read_header(settings.purge_header_file)
        if not api:
            requests = [httpx.Request("PURGE", url, headers=headers) for url in urls]
        elif "{url}" in api:
            requests = [
                httpx.Request("POST", api.replace("{url}", quote(url, "")), headers=headers) for url in urls
            ]
        else:
            requests = [httpx.Request("POST", api, headers=headers, json={"files": urls})]
        for request in requests:
            await self._send(request)

    async def _send(self, request: httpx.Request) -> None:
        body, failed = b"", f"{request.url.host} purged no file"
        try:
            with trio.fail_after(TIMEOUT_S):
                async with aclosing(await self._client.send(request, stream=True)) as response:
                    async for chunk in response.aiter_raw():
                        if len(body := body + chunk) > ANSWER_BYTES_MAX:
                            break
        except (httpx.HTTPError, trio.TooSlowError) as error:
            raise NotPurged(f"{failed}: it cannot be reached ({type(error).__name__})") from None
        if request.method == "PURGE" and response.status_code in (404, 412):  # it did not have the file
            return
        if response.is_success and not re.search(rb'"success"\s*:\s*false', body):
            return
        status = response.status_code
        kind = NotPurged if status == 429 or status >= 500 else PurgeRefused
        raise kind(f"{failed}: it refuses (status {status}); check http.purge_url and purge_header_file")


def read_header(path: str) -> dict[str, str]:
    """Read the header for each purge, so that a new key needs no restart."""
    if not path:
        return {}
    try:
        with open(path, "rb") as file:
            header = _HEADER.fullmatch(first_line(file).strip())
    except (OSError, NotText) as error:
        raise NotPurged(f"http.purge_header_file cannot be read: {error}") from None
    if header is None:
        raise NotPurged(f"http.purge_header_file, {path}, must have one line of the form NAME: VALUE")
    return {header[1]: header[2]}
