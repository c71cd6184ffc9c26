"""Tries what a node needs of a bucket, with one small object."""

import secrets
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

import msgspec

from node.buckets.errors import BucketError
from node.buckets.lifecycle_rules import Contents, dangers, read_rules

if TYPE_CHECKING:
    from node.buckets.client import Bucket

CHECKS: Final = "checks"  # the folder of the object
OBJECT_BYTES: Final = 4096
VERSIONING: Final = (
    "it keeps old versions, so deleted photos stay there and cost money. "
    "Turn versioning off, or add a lifecycle rule that expires noncurrent versions"
)


class Step(msgspec.Struct, frozen=True):
    name: str  # "write" | "read" | "list" | "delete"
    ok: bool
    seconds: float


class Checked(msgspec.Struct, frozen=True):
    setting: str  # that names the bucket
    url: str  # empty if the settings are unusable
    ok: bool
    steps: tuple[Step, ...] = ()
    problems: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    versioning: str = "unknown"  # or "off", "enabled", "suspended"


def check_bucket(setting: str, bucket: Bucket, contents: Contents, prefix: str = "") -> Checked:
    """Write, read, list and delete an object below `prefix`, and ask for versioning and for rules that
    harm the contents. Blocks."""
    name, content = f"{prefix}{CHECKS}/{secrets.token_hex(16)}", secrets.token_bytes(OBJECT_BYTES)
    steps: list[Step] = []
    problems: list[str] = []
    warnings: list[str] = []

    def step(action: str, work: Callable[[], object]) -> bool:
        began, ok = time.monotonic(), True
        try:
            work()
        except BucketError as error:
            ok = False
            problems.append(f"{action}: {error}")
        steps.append(Step(action, ok, round(time.monotonic() - began, 4)))
        return ok

    def require(condition: bool, otherwise: str) -> None:
        if not condition:
            raise BucketError(bucket.url, "damaged", otherwise)

    def is_listed() -> bool:
        return any(listed.name == name for listed in bucket.list(name))

    def delete() -> None:
        bucket.delete(name)
        require(not is_listed(), "it still lists an object that was deleted")

    versioning = "unknown"
    if step("write", lambda: bucket.put(name, content)):
        step("read", lambda: require(bucket.get(name, OBJECT_BYTES) == content, "it returns wrong bytes"))
        step("list", lambda: require(is_listed(), "its listing lacks an object that was written"))
        step("delete", delete)
        try:
            document = bucket.document({"versioning": ""}, "VersioningConfiguration")
            status = document.findtext("{*}Status", "").lower()
            versioning = status if status in ("enabled", "suspended") else "off"
        except BucketError as error:
            warnings.append(f"it is unknown whether versioning keeps deleted photos: {error}")
    warnings += harmful_rules(bucket, contents)
    if versioning in ("enabled", "suspended"):
        warnings.append(f"bucket {bucket.url}: versioning is {versioning}: {VERSIONING}")
    return Checked(
        setting, bucket.url, not problems, tuple(steps), tuple(problems), tuple(warnings), versioning
    )


def harmful_rules(bucket: Bucket, contents: Contents) -> list[str]:
    """Blocks. Many servers have no rules, and many keys may not read them; then none are known."""
    try:
        rules = read_rules(bucket)
    except BucketError:
        return []
    return [f"bucket {bucket.url}: {danger}" for danger in dangers(rules, bucket.prefix, contents)]
