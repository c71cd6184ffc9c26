"""Topics: creating, listing, changing and deleting them. `writes_api.py` and `reads_api.py` have their
records."""

from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from node.features.checks.publishing import CHECKED
from node.features.topics import actions
from node.features.topics.lookup import find_topic
from node.features.topics.requests import PATH, with_cors
from node.features.topics.service import TopicInfo, Topics
from node.features.topics.state.rows import (
    DESCRIPTION_MAX,
    LOGS_MAX,
    NAME_MAX,
    PEOPLE_MAX,
    TopicSettings,
    may_read,
    own_topic_names,
)
from node.features.topics.state.topics import KEEP_BYTES_MAX, KEEP_BYTES_MIN, KEEP_MS_MAX
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social import people
from node.social.people import ShortUser, rfc3339
from storage.rows import Reader

KEEP_S_MIN: Final = 60
KEEP_S_MAX: Final = KEEP_MS_MAX // 1000

Name = Annotated[str, Meta(min_length=1, max_length=NAME_MAX)]
Description = Annotated[str, Meta(max_length=DESCRIPTION_MAX)]
Readers = Literal["owner", "members", "everyone"]
Writers = Literal["owner", "members"]
People = Annotated[list[str], Meta(max_length=PEOPLE_MAX)]
KeepS = Annotated[int, Meta(ge=KEEP_S_MIN, le=KEEP_S_MAX)]
KeepBytes = Annotated[int, Meta(ge=KEEP_BYTES_MIN, le=KEEP_BYTES_MAX)]

routes = Routes("topics")


class NewTopic(Body, frozen=True):
    """`readers` and `writers` say who may use the topic besides you and the people in `reader_ids` and
    `writer_ids`."""

    name: Name
    description: Description = ""
    partitions: Annotated[int, Meta(ge=1, le=LOGS_MAX)] = 1  # cannot be changed later
    readers: Readers = "owner"
    writers: Writers = "owner"
    reader_ids: People = []
    writer_ids: People = []
    keep_s: KeepS = actions.DEFAULTS["keep_ms"] // 1000  # older records are deleted
    keep_bytes: KeepBytes = actions.DEFAULTS["keep_bytes"]  # of each partition
    newest_per_key: bool = False  # keep only the newest record of each key


class TopicChange(Body, frozen=True):
    """A field that is left out is unchanged."""

    description: Description | None = None
    readers: Readers | None = None
    writers: Writers | None = None
    reader_ids: People | None = None
    writer_ids: People | None = None
    keep_s: KeepS | None = None
    keep_bytes: KeepBytes | None = None
    newest_per_key: bool | None = None


class PartitionOffsets(msgspec.Struct, frozen=True):
    partition: int
    first: int  # the oldest record that can be read
    next: int  # the offset of the next record


class TopicView(msgspec.Struct, frozen=True):
    name: str
    description: str
    owner: ShortUser | None  # null: the site
    partitions: int
    readers: Readers
    writers: Writers
    reader_ids: tuple[str, ...]  # only the owner sees them
    writer_ids: tuple[str, ...]
    keep_s: int
    keep_bytes: int
    newest_per_key: bool
    created_at: str | None
    offsets: tuple[PartitionOffsets, ...]  # empty for topics of the site


class TopicList(msgspec.Struct, frozen=True):
    topics: tuple[TopicView, ...]


@routes.add("GET", PATH, "Your topics, and those of the site that you may read", answers={200: TopicList})
def list_topics(node: Node, rows: Reader, viewer: int) -> Response:
    topics = [node.get(Topics).find(rows, name, viewer) for name in own_topic_names(rows, viewer)]
    built_in = node.get(Topics).built_in.values()
    topics += [topic for topic in built_in if may_read(topic.settings, topic.owner, viewer)]
    topics.sort(key=lambda topic: topic.name)
    return render(TopicList(tuple(_view(node, rows, topic, viewer) for topic in topics)))


@routes.add(
    "POST", PATH, "Create a topic", body=NewTopic, answers={201: TopicView},
    problems=("conflict", "forbidden", "quota_reached", "invalid_field", *CHECKED), idempotent_by_key=True,
    publishes=True,
)  # fmt: skip
async def create_topic(node: Node, caller: Caller, viewer: int, body: NewTopic) -> Response:
    settings = TopicSettings(
        body.readers,
        body.writers,
        _ids("reader_ids", body.reader_ids),
        _ids("writer_ids", body.writer_ids),
        body.keep_s * 1000,
        body.keep_bytes,
        body.newest_per_key,
    )
    await actions.create_topic(caller, body.name, body.description, body.partitions, settings)
    return _render(node, await find_topic(node, body.name, viewer), viewer, 201)


@routes.add(
    "GET", f"{PATH}/<name>", "A topic", answers={200: TopicView}, sign_in="optional", problems=("not_found",)
)
async def show_topic(node: Node, viewer: int, name: str) -> Response:
    return with_cors(topic := await find_topic(node, name, viewer), _render(node, topic, viewer))


@routes.add(
    "PATCH", f"{PATH}/<name>", "Change a topic", body=TopicChange, answers={200: TopicView},
    problems=("not_found", "forbidden", "quota_reached", "invalid_field", *CHECKED),
)  # fmt: skip
async def change_topic(node: Node, caller: Caller, viewer: int, body: TopicChange, name: str) -> Response:
    topic = await find_topic(node, name, viewer)
    before = topic.settings
    settings = TopicSettings(
        before.readers if body.readers is None else body.readers,
        before.writers if body.writers is None else body.writers,
        before.reading if body.reader_ids is None else _ids("reader_ids", body.reader_ids),
        before.writing if body.writer_ids is None else _ids("writer_ids", body.writer_ids),
        before.keep_ms if body.keep_s is None else body.keep_s * 1000,
        before.keep_bytes if body.keep_bytes is None else body.keep_bytes,
        before.is_compacted if body.newest_per_key is None else body.newest_per_key,
    )
    description = topic.description if body.description is None else body.description
    await actions.change_topic(caller, topic, description, settings)
    return _render(node, await find_topic(node, name, viewer), viewer)


@routes.add(
    "DELETE", f"{PATH}/<name>", "Delete a topic with all records", answers={204: None},
    problems=("not_found", "forbidden"),
)  # fmt: skip
async def delete_topic(node: Node, caller: Caller, viewer: int, name: str) -> Response:
    topic = await find_topic(node, name, viewer)
    await actions.delete_topic(caller, topic)
    return empty()


def _ids(field: str, texts: list[str]) -> tuple[int, ...]:
    return tuple(dict.fromkeys(checked_id(field, text) for text in texts))


def _render(node: Node, topic: TopicInfo, viewer: int, status: int = 200) -> Response:
    with node.database.read() as rows:
        return render(_view(node, rows, topic, viewer), status)


def _view(node: Node, rows: Reader, topic: TopicInfo, viewer: int) -> TopicView:
    settings, is_own = topic.settings, topic.owner == viewer
    owners = people.short_users(rows, [topic.owner] if topic.owner else [], node.avatar_url)
    bounds = {} if topic.built_in else node.get(Topics).all_bounds(rows, topic)
    return TopicView(
        name=topic.name,
        description=topic.description,
        owner=owners.get(topic.owner),
        partitions=topic.logs,
        readers=settings.readers,  # type: ignore[arg-type]  # one of rows.ACCESS
        writers=settings.writers,  # type: ignore[arg-type]
        reader_ids=tuple(map(str, settings.reading)) if is_own else (),
        writer_ids=tuple(map(str, settings.writing)) if is_own else (),
        keep_s=settings.keep_ms // 1000,
        keep_bytes=settings.keep_bytes,
        newest_per_key=settings.is_compacted,
        created_at=rfc3339(topic.created_ms) if topic.created_ms else None,
        offsets=tuple(PartitionOffsets(number, first, after) for number, (first, after) in bounds.items()),
    )
