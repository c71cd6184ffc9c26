"""Dead letters: failed media jobs, and messages that another partition rejected.

An admin can list, retry and drop them. A media job is named by its medium, a message by `partition:number`.
"""

from typing import Final

from cluster.partition import mailbox
from cluster.partition.keys import DeadLetterKey
from node.http.admin_routes import AdminRoutes
from node.http.pagination import Limit
from node.http.problems import Body
from node.http.request import Response, empty, render
from node.operations.admin import actions
from node.operations.admin.letter_views import (
    FailedMedia,
    FailedMedium,
    Letters,
    LetterWhole,
    list_failed,
    list_letters,
    parse_letter_id,
    view_failed_medium,
    view_whole_letter,
)
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import media_jobs
from storage.ids import partition_of
from storage.rows import Reader

PAGE: Final = 50

routes = AdminRoutes("admin_letters")


class ListQuery(Body, frozen=True):
    after: str = ""  # the `next` of the previous page
    limit: Limit = PAGE


@routes.add(
    "GET", "/v1/admin/media/failed", "Failed media jobs", query=ListQuery,
    answers={200: FailedMedia},
)  # fmt: skip
def failed_media(node: Node, query: ListQuery) -> Response:
    return render(list_failed(node, query.after, query.limit))


@routes.add(
    "GET", "/v1/admin/media/failed/<id:media_id>", "A failed media job", answers={200: FailedMedium},
    problems=("not_found",),
)  # fmt: skip
def failed_medium(rows: Reader, media_id: int) -> Response:
    letter = media_jobs.failed_job(rows, partition_of(media_id), media_id)
    if letter is None:
        raise Problem("not_found", f"medium {media_id} has no failed job")
    return render(view_failed_medium(rows, media_id, letter))


@routes.add(
    "POST", "/v1/admin/media/failed/<id:media_id>/retry", "Retry a failed media job",
    answers={204: None}, problems=("not_found",),
)  # fmt: skip
async def retry_medium(caller: Caller, media_id: int) -> Response:
    await actions.retry_medium(caller, media_id)
    return empty()


@routes.add(
    "POST", "/v1/admin/media/failed/<id:media_id>/drop", "Discard a failed media job; its medium stays",
    answers={204: None}, problems=("not_found",),
)  # fmt: skip
async def drop_medium(caller: Caller, media_id: int) -> Response:
    await actions.drop_medium(caller, media_id)
    return empty()


@routes.add(
    "GET", "/v1/admin/dead-letters", "Rejected messages between partitions", query=ListQuery,
    answers={200: Letters},
)  # fmt: skip
def letters(node: Node, query: ListQuery) -> Response:
    return render(list_letters(node, query.after, query.limit))


@routes.add(
    "GET", "/v1/admin/dead-letters/<name>", "A rejected message", answers={200: LetterWhole},
    problems=("not_found",),
)  # fmt: skip
def letter(rows: Reader, name: str) -> Response:
    partition, number = parse_letter_id(name)
    row = mailbox.find_dead_letter(rows, partition, number)
    if row is None:
        raise Problem("not_found", f"there is no dead letter {name[:40]}")
    return render(view_whole_letter(DeadLetterKey(partition, number), row))


@routes.add(
    "POST", "/v1/admin/dead-letters/<name>/retry", "Retry a rejected message",
    answers={204: None}, problems=("not_found", "conflict"),
)  # fmt: skip
async def retry_letter(node: Node, name: str) -> Response:
    await actions.retry_letter(node, *parse_letter_id(name))
    return empty()


@routes.add(
    "POST", "/v1/admin/dead-letters/<name>/drop", "Discard a rejected message", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def drop_letter(node: Node, name: str) -> Response:
    await actions.drop_letter(node, *parse_letter_id(name))
    return empty()
