"""Saved posts and their collections."""

from typing import Annotated, Final

import msgspec

from node.features.posts.views import PostList
from node.features.saved import actions
from node.features.saved.commands import NAME_MAX
from node.features.saved.reads import saved_of
from node.features.saved.rows import EVERYTHING
from node.features.saved.views import (
    CollectionList,
    CollectionView,
    SavedState,
    SavedStates,
    list_name,
    saved_page,
    view_collections,
)
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from storage.rows import Reader

ASKED_MAX: Final = 100  # posts in one question
ID_CHARACTERS: Final = 20

Name = Annotated[str, msgspec.Meta(min_length=1, max_length=NAME_MAX)]

routes = Routes("saved posts")


class SaveChoice(Body, frozen=True):
    collection_id: str | None = None  # None: in no collection


class SavedQuery(PageQuery, frozen=True):
    collection: str | None = None  # None: all saved posts


class StateQuery(Body, frozen=True):
    posts: Annotated[str, msgspec.Meta(max_length=ASKED_MAX * (ID_CHARACTERS + 1))]  # ids, by commas


class NewCollection(Body, frozen=True):
    name: Name


# --- posts ---------------------------------------------------------------------------------------------
@routes.add(
    "PUT", "/v1/posts/<id:post_id>/save", "Save a post, or move it to another collection", body=SaveChoice,
    answers={204: None}, problems=("not_found", "conflict", "invalid_field"),
)  # fmt: skip
async def save(caller: Caller, body: SaveChoice, post_id: int) -> Response:
    collection = checked_id("collection_id", body.collection_id) if body.collection_id else EVERYTHING
    await actions.save_post(caller, post_id, collection)
    return empty()


@routes.add(
    "DELETE", "/v1/posts/<id:post_id>/save", "Remove a post from your saved ones", answers={204: None}
)
async def unsave(caller: Caller, post_id: int) -> Response:
    await actions.unsave_post(caller, post_id)
    return empty()


@routes.add(
    "GET", "/v1/saved", "Your saved posts, those saved last first", query=SavedQuery, answers={200: PostList},
    problems=("invalid_cursor", "invalid_field"),
)  # fmt: skip
def list_saved(node: ReadNode, rows: Reader, viewer: int, query: SavedQuery, page: Page) -> Response:
    collection = checked_id("collection", query.collection) if query.collection else EVERYTHING
    after = page.open(list_name(collection), int)
    posts, last = saved_page(node, rows, viewer, collection, after, page.limit)
    return render({"posts": [msgspec.Raw(post) for post in posts], "next_cursor": page.seal(last)})


@routes.add(
    "GET", "/v1/saved/state", "Which of these posts you have saved", query=StateQuery,
    answers={200: SavedStates}, problems=("invalid_field",),
)  # fmt: skip
def saved_state(rows: Reader, viewer: int, query: StateQuery) -> Response:
    post_ids = [checked_id("posts", text) for text in query.posts.split(",")]
    collections = saved_of(rows, viewer, post_ids)
    return render(
        SavedStates(
            tuple(SavedState(str(post), str(into) if into else None) for post, into in collections.items())
        )
    )


# --- collections ---------------------------------------------------------------------------------------
@routes.add("GET", "/v1/saved/collections", "Your collections", answers={200: CollectionList})
def list_collections(node: ReadNode, rows: Reader, viewer: int) -> Response:
    return render(view_collections(node, rows, viewer))


@routes.add(
    "POST", "/v1/saved/collections", "Make a collection", body=NewCollection, answers={201: CollectionView},
    problems=("invalid_field", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def make_collection(caller: Caller, body: NewCollection) -> Response:
    collection = await actions.create_collection(caller, body.name)
    return render(CollectionView(str(collection), body.name, 0), 201)


@routes.add(
    "PATCH", "/v1/saved/collections/<id:collection_id>", "Rename a collection", body=NewCollection,
    answers={204: None}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def rename_collection(caller: Caller, body: NewCollection, collection_id: int) -> Response:
    await actions.rename_collection(caller, collection_id, body.name)
    return empty()


@routes.add(
    "DELETE", "/v1/saved/collections/<id:collection_id>", "Delete a collection; its posts stay saved",
    answers={204: None},
)  # fmt: skip
async def delete_collection(caller: Caller, collection_id: int) -> Response:
    await actions.delete_collection(caller, collection_id)
    return empty()
