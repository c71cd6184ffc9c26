"""The pages for members and visitors: the list of contests, a contest, an entry, and a user's awards."""

from collections.abc import Mapping

from msgspec.structs import asdict

from cluster.partition.commands import Refused
from node.features.contests import actions
from node.features.contests.award_views import AwardPosition, awards_page
from node.features.contests.entry_views import (
    NamedEntry,
    ResultGap,
    results_page,
    view_entry,
    view_own_entries,
)
from node.features.contests.fields import EntryDecision
from node.features.contests.forms import LIMITS, body_of, organiser_form
from node.features.contests.page_parts import explain_refusal
from node.features.contests.reads import contests_page, own_seasons, read_results_ahead
from node.features.contests.requests import CONTEST_PAGE, access_of, year_position
from node.features.contests.views import view_contest, view_summaries
from node.http.pagination import PAGE_LIMIT
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.http.years import year_of
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.web.lists import list_of, user_named
from node.web.mistakes import Mistake
from node.web.shell import Web
from storage.rows import Reader

routes = Routes(WEB)


@routes.add("GET", "/contests", "The site's contests")
def contest_list_page(node: Node, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    cursors, after = list_of(node, request, "contests", int)
    year = year_of(request)
    after = after or year_position(year)
    contests, last = contests_page(rows, viewer, after, PAGE_LIMIT)
    return web.page(
        request, "contests.html", rows=rows, cursor=cursors.next(last), year=year,
        contests=view_summaries(node, rows, contests),
        seasons={} if after else own_seasons(rows, viewer), is_ready=node.database.level >= Level.VERSION_1_2,
    )  # fmt: skip


@routes.add("GET", CONTEST_PAGE, "A contest, with your entries and the results", sign_in="optional")
def contest_page(node: Node, web: Web, request: Request, rows: Reader, contest_id: int) -> Response:
    read_results_ahead(rows, [contest_id])
    access, class_name = access_of(node, rows, request, contest_id), request.query.get("class")
    cursors, start = list_of(node, request, f"results/{contest_id}", int)
    results, end = list[NamedEntry | ResultGap](), None
    if access.contest.state == "published":
        results, end = results_page(node, rows, access, start or 0, PAGE_LIMIT, class_name=class_name)
    return web.page(
        request, "contest.html", rows=rows, contest=view_contest(node, rows, access), results=results,
        own=[] if start or class_name else view_own_entries(node, rows, access), class_name=class_name,
        cursor=cursors.next(end), is_continued=bool(start),
    )  # fmt: skip


@routes.add("GET", "/@<username>/awards", "A user's awards in contests", sign_in="optional")
def user_awards_page(
    node: Node, web: Web, request: Request, rows: Reader, viewer: int, username: str
) -> Response:
    user = user_named(node, rows, viewer, username)
    cursors, after = list_of(node, request, f"awards/{user.id}", AwardPosition)
    awards, last = awards_page(node, rows, int(user.id), viewer, after, PAGE_LIMIT)
    return web.page(
        request, "contest_awards.html", rows=rows, user=user, awards=awards, cursor=cursors.next(last)
    )


@routes.add("GET", f"{CONTEST_PAGE}/entries/<id:entry_id>", "An entry with its author", sign_in="optional")
def contest_entry_page(node: Node, web: Web, request: Request, contest_id: int, entry_id: int) -> Response:
    return _entry_page(node, web, request, contest_id, entry_id)


def _entry_page(
    node: Node, web: Web, request: Request, contest_id: int, entry_id: int,
    form: Mapping[str, str] | None = None, error: Mistake | None = None,
) -> Response:  # fmt: skip
    with node.database.read() as rows:
        access = access_of(node, rows, request, contest_id)
        return web.page(
            request, "contest_shown_entry.html", 422 if error else 200, rows=rows, error=error, limits=LIMITS,
            contest=view_contest(node, rows, access), entry=view_entry(node, rows, access, entry_id),
            form=form or {},
        )  # fmt: skip


@routes.add("POST", f"{CONTEST_PAGE}/entries/<id:entry_id>", "Decide about an entry", publishes=True)
async def send_entry_decision(
    caller: Caller, web: Web, request: Request, contest_id: int, entry_id: int
) -> Response:
    form = await organiser_form(web, request, request.path)
    try:
        await actions.decide_entry(caller, contest_id, entry_id, **asdict(body_of(EntryDecision, form)))
    except (Refused, Problem) as error:
        return _entry_page(
            caller.node, web, request, contest_id, entry_id, form, explain_refusal(web, request, error, form)
        )
    is_correction = (await actions.current_contest(caller, contest_id)).contest.state == "published"
    return web.redirect(f"/contests/{contest_id}/{'preview' if is_correction else 'manage'}")
