"""The parameters of a request, merged from its query and its form, multipart or JSON body.

Forms spell lists as `ids[]` and objects as `source[privacy]` or `fields[0][name]`. Unknown names are ignored.
A null counts as left out, and so does an empty text unless the field is a text.
"""

import re
from collections.abc import AsyncIterator, Iterable, Mapping
from contextlib import asynccontextmanager
from functools import cache
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import parse_qsl

import msgspec
import trio

from cluster.late_imports import LateModule
from node.blobs.receiver import Received, UploadReceiver
from node.features.posts.photo_form import file_chunks
from node.http.bodies import VISITOR_BYTES_MAX, Field, FileStart, form, read_whole
from node.http.problems import of_validation
from node.http.request import Request
from node.runtime.node import Node
from node.runtime.problems import Problem

if TYPE_CHECKING:
    from msgspec import inspect as types
else:
    types = LateModule("msgspec.inspect")

MULTIPART: Final = "multipart/form-data"
BODY_BYTES_MAX: Final = 256 << 10  # without files: a caption, and the descriptions of all its photos
FIELDS_MAX: Final = 500  # of a query or a form, and items of a list
DEPTH_MAX: Final = 4  # of a name such as `a[b][c]`
QUERY_KEPT_BYTES_MAX: Final = 32  # a longer one has an id or a search, and rarely comes again
QUERIES_KEPT_MAX: Final = 256
FALSE: Final = ("0", "f", "false", "off", "no")
_STEP: Final = re.compile(r"\[([^\[\]]*)\]")

_parsed: Final[dict[tuple[type, bytes], Any]] = {}


async def read_parameters[T](request: Request, kind: type[T]) -> T:
    """Return the parameters as the frozen struct `kind`. Raises Problem."""
    if request.method not in ("GET", "HEAD"):
        return _converted(_query(request) | await _body(request), kind)
    key = kind, request.query_string
    parameters: T | None = _parsed.get(key)
    if parameters is None:
        parameters = _converted(_query(request), kind)
        if len(request.query_string) <= QUERY_KEPT_BYTES_MAX and len(_parsed) < QUERIES_KEPT_MAX:
            _parsed[key] = parameters
    return parameters


@asynccontextmanager
async def uploaded[T](
    node: Node, request: Request, kind: type[T], bytes_max: Mapping[str, int]
) -> AsyncIterator[tuple[T, dict[str, Received]]]:
    """Yield the parameters, and those of the files named in `bytes_max` that were sent and are not empty.
    Files that were not stored are deleted afterwards. Raises Problem, TooLarge, StorageFull."""
    if request.mimetype != MULTIPART:
        yield await read_parameters(request, kind), {}
        return
    events = form(request, sum(bytes_max.values()) + BODY_BYTES_MAX, files=bytes_max, parts_max=FIELDS_MAX)
    pairs: list[tuple[str, str]] = []
    files: dict[str, Received] = {}
    try:
        async for event in events:
            if isinstance(event, Field):
                pairs.append((event.name, event.value))
            elif isinstance(event, FileStart) and event.name in bytes_max and event.name not in files:
                receiver = node.get(UploadReceiver)
                file = await receiver.receive(file_chunks(events), bytes_max[event.name])
                files[event.name] = msgspec.structs.replace(file, name=event.file_name or "")
        parameters = _converted(_query(request) | nested(pairs), kind)
        yield parameters, {name: file for name, file in files.items() if file.size}
    finally:
        with trio.CancelScope(shield=True):
            for file in files.values():
                await trio.to_thread.run_sync(file.staged.abandon)


def _query(request: Request) -> dict[str, Any]:
    return _form_values(request.query_string)


def _form_values(encoded: bytes) -> dict[str, Any]:
    try:
        pairs = parse_qsl(encoded.decode(errors="replace"), keep_blank_values=True, max_num_fields=FIELDS_MAX)
    except ValueError:
        raise Problem("invalid_field", f"a request may have at most {FIELDS_MAX} parameters") from None
    return nested(pairs)


async def _body(request: Request) -> dict[str, Any]:
    limit = BODY_BYTES_MAX if request.signed else VISITOR_BYTES_MAX
    if request.mimetype == MULTIPART and request.content_length != 0:
        events = form(request, limit, parts_max=FIELDS_MAX)
        return nested([(event.name, event.value) async for event in events if isinstance(event, Field)])
    raw = await read_whole(request, limit)
    if not request.mimetype.endswith("json") or not raw.strip():
        return _form_values(raw)
    try:
        return msgspec.json.decode(raw.removeprefix(b"\xef\xbb\xbf"), type=dict[str, Any] | None) or {}
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise Problem("malformed_json", f"the body is no JSON object: {error}") from None


def nested(pairs: Iterable[tuple[str, str]]) -> dict[str, Any]:
    """Return the fields of a form as objects. Each value is the list of the texts with its name. A list of
    objects has numbers as keys; in `a[][b]`, a repeated `b` begins the next object."""
    values: dict[str, Any] = {}
    for name, text in pairs:
        steps = [name.partition("[")[0], *_STEP.findall(name)[:DEPTH_MAX]]
        if len(steps) > 1 and not steps[-1]:
            steps.pop()
        place = values
        for step, following in zip(steps, steps[1:], strict=False):  # noqa: RUF007
            if not step:
                last = str(len(place) - 1)
                step = last if last in place and following not in place[last] else str(len(place))
            if not isinstance(place.get(step), dict):
                place[step] = {}
            place = place[step]
        if not isinstance(place.get(steps[-1]), list):
            place[steps[-1]] = []
        place[steps[-1]].append(text)
    return values


def _converted[T](values: dict[str, Any], kind: type[T]) -> T:
    hashable: type = kind
    try:
        return msgspec.convert(_fitted(values, _type_of(hashable)), kind, strict=False)
    except msgspec.ValidationError as error:
        raise of_validation(error) from None


@cache
def _type_of(kind: Any) -> types.Type:
    return types.type_info(kind)


def _fitted(value: Any, kind: types.Type) -> Any:
    """Return the value in the shape of its type, as far as apps differ; None if it counts as left out."""
    if isinstance(kind, types.Metadata):
        return _fitted(value, kind.type)
    if isinstance(kind, types.UnionType):
        return _fitted(value, next(member for member in kind.types if not isinstance(member, types.NoneType)))
    if isinstance(kind, types.CollectionType) and value is not None:
        items = (
            list(value.values()) if isinstance(value, dict) else value if isinstance(value, list) else [value]
        )
        if len(items) > FIELDS_MAX:
            raise Problem("invalid_field", f"a list may have at most {FIELDS_MAX} items")
        return [fit for item in items if (fit := _fitted(item, kind.item_type)) not in (None, "")]
    if isinstance(value, list):
        value = value[-1] if value else None
    if isinstance(value, dict) and isinstance(kind, types.StructType):
        given = [field for field in kind.fields if field.encode_name in value]
        fields = {field.encode_name: _fitted(value[field.encode_name], field.type) for field in given}
        return {name: fit for name, fit in fields.items() if fit is not None}
    if isinstance(value, dict) and isinstance(kind, types.DictType):
        entries = {name: _fitted(item, kind.value_type) for name, item in list(value.items())[:FIELDS_MAX]}
        return {name: fit for name, fit in entries.items() if fit is not None}
    if isinstance(kind, types.StrType):
        return _text(value)
    if value == "":
        return None
    return (
        value.lower() not in FALSE if isinstance(value, str) and isinstance(kind, types.BoolType) else value
    )


def _text(value: Any) -> Any:
    if not isinstance(value, str):
        return str(value) if type(value) in (int, float) else value
    if "\0" in value:
        raise Problem("invalid_field", "a text contains a NUL character; leave it out")
    return value.replace("\r\n", "\n")
