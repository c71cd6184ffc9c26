"""Downloads a model from Hugging Face. This is part of the command line, so that no node can import it."""

import os
import re
from pathlib import Path
from typing import Any, Final

# ruff: noqa: E402
# The library reads these at its import. Xet, its other transport, keeps files in the home directory.
os.environ["HF_HUB_DISABLE_TELEMETRY"] = "1"
os.environ["HF_HUB_DISABLE_XET"] = "1"
# Users of slow mirrors set timeouts of years, but the library's HTTP client fails above 24 days.
TIMEOUT_MAX_S: Final = 86_400
for _name in ("HF_HUB_ETAG_TIMEOUT", "HF_HUB_DOWNLOAD_TIMEOUT"):
    if os.environ.get(_name, "").isdecimal():
        os.environ[_name] = str(min(int(os.environ[_name]), TIMEOUT_MAX_S))

from huggingface_hub import hf_hub_download
from tqdm import tqdm

from node.features.picture_search.model.installer import Advance
from node.features.picture_search.model.release import Release
from storage.space import is_no_space


class DownloadFailed(Exception):
    """The hub is unreachable, or did not send the files."""


def download(release: Release, into: Path, advance: Advance) -> None:
    """Download the release's files, without verifying them. Raises DownloadFailed; OSError on a full disk."""
    received_bytes = 0

    class Progress(tqdm):  # type: ignore[misc]
        monitor_interval = 0  # starts no thread

        def __init__(self, **_options: Any) -> None:
            super().__init__(disable=True)

        def update(self, byte_count: int) -> None:
            nonlocal received_bytes
            received_bytes += byte_count
            if received_bytes > release.source_bytes:
                raise DownloadFailed("the server sends more bytes than the model has")
            advance(byte_count)

    for file in release.files:
        try:
            hf_hub_download(
                release.repository,
                file.name,
                revision=release.revision,
                local_dir=into,
                cache_dir=into,  # a damaged file in the user's cache would fail every attempt
                token=os.environ.get("HF_TOKEN") or False,  # only mirrors need one
                tqdm_class=Progress,
            )
        except Exception as error:  # the library passes on the errors of its HTTP client
            if is_no_space(error):
                raise
            cause = error.__cause__ or error
            reason = str(cause).strip().partition("\n")[0] or type(cause).__name__
            reason = re.sub(r"//[^/\s]*@", "//", reason)  # a mirror's URL may have a password
            raise DownloadFailed(f"{file.name} could not be downloaded: {reason}") from error
