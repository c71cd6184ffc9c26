"""The forms for new posts and stories, which can begin with photos of the library, and the picker for
browsers without scripts."""

from collections.abc import Mapping
from typing import Any, Final

from cluster.partition.commands import Refused
from node.features.library.finding import Catalogue, Filter
from node.features.library.forms import chosen_ids
from node.features.library.views import find_photos
from node.features.posts.choices import usual_choices
from node.features.posts.commands import ALBUM_MAX, album_max
from node.features.posts.fields import choices_of
from node.features.posts.photo_form import options_of
from node.features.posts.viewing import bytes_max
from node.features.reuse import actions
from node.features.reuse.upload_room import require_room, stored_sizes
from node.features.reuse.views import view_chosen, view_picked
from node.features.stories.commands import CAPTION_MAX
from node.http import problems
from node.http.problems import checked_id
from node.http.request import Request, Response, empty, render
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.media import ALT_MAX
from node.web.lists import list_of
from node.web.mistakes import Mistake, mistake_of
from node.web.shell import Web, safe_path
from storage.rows import Reader

PICKER_PAGE: Final = 48  # photos
PICKED_MAX: Final = 200  # without scripts, the address lists them all
QUERY_MAX: Final = 100  # characters
FORM_BYTES_MAX: Final = 12 * ALT_MAX * (ALBUM_MAX + 1)  # a character has up to 12 bytes when it is quoted
FORM_FIELDS_MAX: Final = 2 * ALBUM_MAX + 30  # with the options

routes = Routes(WEB)


def _uploader(node: Node, rows: Reader, viewer: int, media_ids: list[int]) -> dict[str, Any]:
    return {
        "photos": view_chosen(node, rows, viewer, media_ids),
        "has_library": node.database.level >= Level.VERSION_1_3,
        **bytes_max(node),
    }


@routes.add("GET", "/new", "The form for a new post")
def new_page(node: Node, web: Web, request: Request, rows: Reader) -> Response:
    if accept := web.accept_page(request):  # before people choose photos that they could not post
        return web.redirect(accept)
    return _post_page(node, web, request, rows, chosen_ids(request), {})


def _post_page(
    node: Node, web: Web, request: Request, rows: Reader, media_ids: list[int], typed: Mapping[str, str],
    error: Mistake | None = None,
) -> Response:  # fmt: skip
    viewer, most = request.viewer, album_max(node.database.level)
    values, chosen = _uploader(node, rows, viewer, media_ids[:most]), usual_choices(rows, viewer)
    for photo in values["photos"]:
        photo["alt"] = typed.get(f"alt_{photo['id']}", photo["alt"])
    if left_out := len(media_ids) - len(values["photos"]):
        error = Mistake(web.words(request)("uploader_left_out", count=left_out))
    chosen["audience"] = typed.get("audience", chosen["audience"])
    return web.page(
        request, "new.html", 422 if typed else 200, rows=rows, chosen=chosen, typed=typed, error=error,
        media_max=most, **values,
    )  # fmt: skip


@routes.add("POST", "/new", "Post photos of your library", limit="uploads", publishes=True)
async def post_library_photos(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(
        request, "/new", "new_post", bytes_max=FORM_BYTES_MAX, fields_max=FORM_FIELDS_MAX, once=caller
    )
    typed = {name: value.replace("\r\n", "\n").strip() for name, value in fields.items()}
    media_ids = [checked_id("media", value) for name, value in typed.items() if name.startswith("media_")]
    alts = {media_id: typed.get(f"alt_{media_id}", "") for media_id in media_ids}
    options = {"audience": typed.get("audience", ""), "local_only": "true" if "local_only" in typed else ""}
    try:
        post_id = await actions.post_again(
            caller, alts, typed.get("caption", ""), typed.get("location", ""), choices_of(options_of(options))
        )
    except (Refused, Problem) as refusal:
        error = mistake_of(web.words(request), refusal, typed, not_found="refusal_gone")
        with caller.node.database.read() as rows:
            return _post_page(caller.node, web, request, rows, list(alts), typed, error)
    return web.redirect(f"/p/{post_id}")


@routes.add("POST", "/new/room", "Whether a limit would refuse an upload, for scripts")
async def upload_room(caller: Caller, web: Web, request: Request) -> Response:
    """Responds with the upload's problem, or with nothing. This request has not failed in either case."""
    web.check_form(request, {}, "/new", "new_post")
    size, posts, album_id = (
        checked_id(name, request.query.get(name, "0")) for name in ("size", "posts", "album")
    )
    try:
        await require_room(
            caller, size=size, posts=posts, album_id=album_id, is_story="story" in request.query
        )
    except (Refused, Problem) as error:
        if error.code in ("conflict", "quota_reached", "new_account_limit"):  # the upload reports others
            problem = web.worded(request, problems.refusal(error.code, error.detail))
            return Response(200, problems.document(problem), [("Content-Type", "application/json")])
    return empty(204)


@routes.add("POST", "/new/sizes", "The sizes of your files, for scripts", limit="uploads")
async def upload_sizes(caller: Caller, web: Web, request: Request) -> Response:
    web.check_form(request, {}, "/new", "new_post")
    return render(await stored_sizes(caller))


@routes.add("GET", "/stories/new", "The form for a new story")
def new_story_page(node: Node, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    if accept := web.accept_page(request):  # before people choose photos that they could not post
        return web.redirect(accept)
    values = _uploader(node, rows, viewer, chosen_ids(request)[:1])
    return web.page(request, "new_story.html", rows=rows, caption_max=CAPTION_MAX, **values)


@routes.add("GET", "/library/pick", "Choose photos of your library for another page, without scripts")
def picker_page(node: Node, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    """The form leads to this page for a search or more photos, and finally to the page `to`."""
    query = request.query
    search = Filter("uploaded", query.get("q", "")[:QUERY_MAX], kind="photo" if query.get("kind") else "")
    cursors, after = list_of(node, request, f"pick/{viewer}/{search.q}", tuple[int, int])
    photos, last = find_photos(Catalogue(rows, viewer), search, after, PICKER_PAGE)
    ticked = chosen_ids(request)[:PICKED_MAX]
    is_single = query.get("most") == "1"
    return web.page(
        request, "library_picker.html", rows=rows, to=safe_path(query.get("to", "/new")), q=search.q,
        kept={name: query[name] for name in ("to", "most", "album", "kind") if name in query},
        photos=view_picked(node, rows, viewer, photos, "small"), cursor=cursors.next(last),
        ticked=list(map(str, ticked[:1] if is_single else ticked)), is_single=is_single,
    )  # fmt: skip
