"""Waits until the node has fetched the photos of imported posts, and reports the results. The node continues
if the command is interrupted."""

import time
from typing import Any, Final

import msgspec

from cli.client.api_client import ApiClient
from cli.client.output import ProgressBar
from cli.client.retries import resuming
from cli.user.import_plan import FoundPost, Item

POLL_INTERVAL_S: Final = 1.0
PAGE: Final = 100


class LinkedItem(msgspec.Struct, frozen=True):
    key: str
    state: str
    post_id: str | None = None
    detail: str | None = None


class LinkedItems(msgspec.Struct, frozen=True):
    fetching: int
    items: tuple[LinkedItem, ...]
    next_cursor: str | None = None


def results(api: ApiClient, posts: dict[str, FoundPost], bar: ProgressBar) -> list[Item]:
    """Return the results of these posts, by their keys."""
    if not posts:
        return []
    while (fetching := _page(api, {"limit": 1}).fetching) > 0:
        bar.update("posts fetched", max(0, len(posts) - fetching), len(posts))
        time.sleep(POLL_INTERVAL_S)
    items: list[Item] = []
    query: dict[str, Any] = {"limit": PAGE}
    while True:
        page = _page(api, query)
        for linked in page.items:
            post = posts.get(linked.key)
            if post is not None:
                items.append(
                    Item(post.name, linked.state, linked.post_id, linked.detail or "", tuple(post.notes))
                )
        if page.next_cursor is None:
            return items
        query["cursor"] = page.next_cursor


def _page(api: ApiClient, query: dict[str, Any]) -> LinkedItems:
    answer = resuming(api, "GET", "/v1/imports/linked", params=query)
    return msgspec.json.decode(answer.content, type=LinkedItems)
