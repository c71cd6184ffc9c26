"""Failures of a bucket. Each message names the bucket and the cause, and never contains a key."""

from typing import Final, Literal

Cause = Literal[
    "unreachable", "slow", "busy", "full", "refused", "no_bucket", "missing", "archived", "damaged", "other"
]  # fmt: skip
PASSING: Final[tuple[Cause, ...]] = ("unreachable", "slow", "busy")  # another attempt may succeed at once

_KEY: Final = "it refuses the key; check the file with the key, the key's rights, and the region"
_BY_CODE: Final[dict[str, tuple[Cause, str]]] = {
    "NoSuchKey": ("missing", "the object is missing"),
    "NoSuchBucket": ("no_bucket", "there is no such bucket; create it, or correct its URL"),
    "InvalidObjectState": ("archived", "the object is in an archive class, and must be restored first"),
    "RequestTimeTooSkewed": ("refused", "it refuses the request, because this machine's clock is wrong"),
    "AuthorizationHeaderMalformed": ("refused", "it expects another region"),
    "PermanentRedirect": ("no_bucket", "the bucket is in another region; correct its URL"),
    "SlowDown": ("busy", "it limits the rate of requests"),
    "InternalError": ("busy", "it has an internal error"),
    "RequestTimeout": ("slow", "it did not get the request in time"),
    "BadDigest": ("unreachable", "bytes were changed on their way to it"),
}
_BY_STATUS: Final[dict[int, tuple[Cause, str]]] = {
    401: ("refused", _KEY),
    403: ("refused", _KEY),
    404: ("missing", "the object is missing"),
    408: _BY_CODE["RequestTimeout"],
    429: _BY_CODE["SlowDown"],
    507: ("full", "it is full"),
}
_FULL_WORDS: Final = ("quota", "storagefull", "cap exceeded", "cap_exceeded", "insufficientstorage")


class BucketError(Exception):
    def __init__(self, url: str, cause: Cause, reason: str, code: str = "") -> None:
        super().__init__(f"bucket {url}: {reason}")
        self.cause = cause
        self.code = code  # of S3; empty without one
        self.retry_after_s = 0.0  # that the bucket has asked for


def of_response(url: str, status: int, code: str, message: str) -> BucketError:
    """Return the error for a response. Providers disagree about statuses, so its words count first."""
    other: tuple[Cause, str] = (
        ("busy", "it is failing") if status >= 500 else ("other", "it refuses the request")
    )
    cause, words = _BY_CODE.get(code) or _BY_STATUS.get(status, other)
    is_limited = status == 429 or code == "SlowDown"
    if not is_limited and any(word in f"{code} {message}".lower() for word in _FULL_WORDS):
        cause, words = _BY_STATUS[507]
    evidence = " ".join(filter(None, (str(status), code, message)))
    return BucketError(url, cause, f"{words} ({evidence})", code)
