"""The pages on which people are tagged, see their tags and decide about them. They work without scripts."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.accounts.typed_names import typed_people
from node.features.feeds.post_lists import posts_of
from node.features.people_tags import actions
from node.features.people_tags.reads import approves_tags, people_in, posts_with, tagged_media
from node.features.people_tags.rows import SHOWN, WAITING
from node.http.pagination import PAGE_LIMIT
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.social.mentions import PersonTag
from node.social.visibility import require_own_post
from node.web.lists import list_of, user_named
from node.web.mistakes import Mistake
from node.web.shell import PRIVACY, Web
from storage.rows import Reader

SETTINGS: Final = "/settings/tags"
CENTRE: Final = 50  # percent

routes = Routes(WEB)


@routes.add("GET", "/@<username>/tagged", "The photos in which a user is tagged", sign_in="optional")
def tagged_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, username: str
) -> Response:
    user = user_named(node, rows, viewer, username)
    if user.private and not user.followed_by_me and int(user.id) != viewer:
        return web.redirect(f"/@{user.username}")
    cursors, after = list_of(node, request, f"tagged/{SHOWN}/{user.id}", int)
    ids, last = posts_with(rows, int(user.id), viewer, after, PAGE_LIMIT)
    tiles = posts_of(node, web, rows, viewer, ids)
    return web.page(
        request, "tagged_photos.html", rows=rows, user=user, tiles=tiles, cursor=cursors.next(last)
    )


# --- authors -------------------------------------------------------------------------------------------


@routes.add("GET", "/p/<id:post_id>/people", "Tag people in a post")
def tagging_page(node: ReadNode, web: Web, request: Request, post_id: int) -> Response:
    return _tagging(node, web, request, post_id, {})


def _tagging(node: ReadNode, web: Web, request: Request, post_id: int, refused: dict[str, str]) -> Response:
    viewer = request.viewer
    with node.database.read() as rows:
        people = people_in(rows, post_id, require_own_post(rows, post_id, viewer), viewer, node.avatar_url)
        return web.page(
            request, "tag_people.html", 422 if refused else 200, rows=rows, people=people, refused=refused,
            error=Mistake(refused["why"], refused["medium"]) if refused else None,
            view=posts_of(node, web, rows, viewer, [post_id])[0],
        )  # fmt: skip


@routes.add("POST", "/p/<id:post_id>/people", "Add or remove a tag")
async def change_tags(caller: Caller, web: Web, request: Request, post_id: int) -> Response:
    node, page = caller.node, f"/p/{post_id}/people"
    fields = await web.session_form(request, page, "tag_people")
    medium, name = checked_id("medium", fields.get("medium", "")), fields.get("name", "").strip()
    with node.database.read() as rows:
        post = require_own_post(rows, post_id, caller.user)
        before = people_in(rows, post_id, post, caller.user, node.avatar_url)
        user = node.find_user(rows, name.removeprefix("@")) or 0
    refused, t = {"medium": str(medium), "name": name}, web.words(request)
    if "remove" not in fields:
        user_ids, why = await typed_people(node, caller.user, name, t)
        if why:
            return _tagging(node, web, request, post_id, {**refused, "why": why})
        user = user_ids[0]
    tags = [PersonTag(int(tag.user.id), int(tag.media_id), tag.x, tag.y) for tag in before]
    tags = [tag for tag in tags if (tag.user, tag.media) != (user, medium)]
    if "remove" not in fields:
        tags.append(PersonTag(user, medium, CENTRE, CENTRE))
    try:
        await actions.tag_people(caller, post_id, tags)
    except (Problem, Refused) as error:
        if error.code != "invalid_field":
            raise
        why = t("tag_unknown" if isinstance(error, Problem) else "tag_too_many")
        return _tagging(node, web, request, post_id, {**refused, "why": why})
    return web.redirect(page)


# --- tagged people -------------------------------------------------------------------------------------


@routes.add("POST", "/p/<id:post_id>/people/me", "Approve or remove one's tag")
async def decide(caller: Caller, web: Web, request: Request, post_id: int) -> Response:
    fields = await web.session_form(request, f"/p/{post_id}", "tag_settings")
    seen = [checked_id("media_ids", text) for text in fields.get("media_ids", "").split(",") if text]
    await actions.decide_tag(caller, post_id, is_shown="approve" in fields, seen=seen)
    return web.redirect(SETTINGS if "listed" in fields else f"/p/{post_id}")


@routes.add("GET", SETTINGS, "Tags that wait for approval")
def tag_settings_page(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    cursors, after = list_of(node, request, f"tagged/{WAITING}/{viewer}", int)
    ids, last = posts_with(rows, viewer, viewer, after, PAGE_LIMIT, WAITING)
    return web.page(
        request, "tag_settings.html", rows=rows, waiting=posts_of(node, web, rows, viewer, ids),
        approves=approves_tags(rows, viewer), cursor=cursors.next(last),
        media={str(post): tagged_media(rows, post, viewer) for post in ids},
    )  # fmt: skip


@routes.add("POST", SETTINGS, "Choose whether new tags wait for approval")
async def choose_approval(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, PRIVACY, "privacy")
    await actions.require_approval(caller, is_required="approve" in fields)
    return web.redirect(f"{PRIVACY}#tags")
