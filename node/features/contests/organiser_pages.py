"""The pages on which organisers set up a contest, run it, and publish its results."""

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from cluster.partition.commands import Refused
from node.features.contests import actions
from node.features.contests.access import ContestAccess, require_contest, require_season
from node.features.contests.entry_views import entries_page, placings_of, results_page
from node.features.contests.fields import ContestChanges, EntryDecision, KeptEntries, NewContest
from node.features.contests.forms import LIMITS, body_of, form_of, organiser_form
from node.features.contests.page_parts import explain_refusal
from node.features.contests.reads import organised_seasons, suspended_voters, withheld_entries
from node.features.contests.requests import CONTEST_PAGE
from node.features.contests.rows import AWARDS, ContestTerms
from node.features.contests.scoring import valid_ballots
from node.features.contests.views import summarise_contest, view_contest
from node.features.member_groups.audience_views import group_choices, group_fields
from node.http.idempotency import WITHDRAWAL_HEADER
from node.http.pagination import PAGE_LIMIT
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.audiences import group_of
from node.social.people import rfc3339
from node.web.lists import list_of
from node.web.mistakes import Mistake
from node.web.shell import Web, private_page, return_path, safe_path
from storage.rows import Reader

NEW: Final = "/contests/new"
TO_MINUTES: Final = slice(len("2027-01-15T08:00"))

routes = Routes(WEB)


# --- terms ---------------------------------------------------------------------------------------------
@routes.add("GET", NEW, "Organise a contest: the form")
def new_contest_form(node: Node, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    form = form_of(ContestTerms("", 0)) | {"season_id": request.query.get("season", "")}
    if (audience := request.query.get("audience")) in group_choices(rows, viewer):
        form["audience"] = audience
    if copied := request.query.get("copy"):
        model = require_contest(rows, checked_id("copy", copied), viewer, organised=True)
        form = form_of(replace(model.contest.terms, deadline_ms=0), model.season)
        form["season_id"] = str(model.contest.season) if model.season.terms.title else ""
    return _form_page(node, web, request, form)


@routes.add("GET", f"{CONTEST_PAGE}/edit", "Change a contest: the form")
def edit_contest_form(node: Node, web: Web, request: Request, rows: Reader, contest_id: int) -> Response:
    access = require_contest(rows, contest_id, request.viewer, organised=True)
    return _form_page(node, web, request, form_of(access.contest.terms, access.season), access)


def _form_page(
    node: Node, web: Web, request: Request, form: Mapping[str, Any], access: ContestAccess | None = None,
    error: Mistake | None = None,
) -> Response:  # fmt: skip
    with node.database.read() as rows:
        seasons = {} if access else _season_choices(rows, request.viewer, form.get("season_id", ""))
        group_id = group_of(form.get("audience", ""))
        return web.page(
            request, "contest_form.html", 422 if error else 200, rows=rows, form=form, error=error,
            limits=LIMITS, contest=access and summarise_contest(rows, access),
            seasons=seasons, groups=group_choices(rows, request.viewer, str(group_id)),
        )  # fmt: skip


def _season_choices(rows: Reader, viewer: int, chosen: str) -> dict[str, tuple[str, str | None]]:
    """Return the title and the group's name of each season that the form offers, by id. Raises Refused."""
    seasons = organised_seasons(rows, viewer)
    if chosen:
        season_id = checked_id("season", chosen)
        seasons[season_id] = require_season(rows, season_id, viewer, organised=True)
    return {
        str(season_id): (season.terms.title, group_fields(rows, season.audience, viewer).get("group_name"))
        for season_id, season in seasons.items()
    }


@routes.add("POST", NEW, "Organise a contest", publishes=True)
async def send_new_contest(caller: Caller, web: Web, request: Request) -> Response:
    form = await organiser_form(web, request, NEW, once=caller)
    try:
        # The form hides these fields while a season is chosen, but browsers still send them.
        body = body_of(NewContest, form | {"classes": "", "audience": ""} if form.get("season_id") else form)
        contest_id = await actions.create_contest(caller, body.changes(), **body.placement())
    except (Refused, Problem) as error:
        return _form_page(caller.node, web, request, form, None, explain_refusal(web, request, error, form))
    page = f"/contests/{contest_id}"
    return web.redirect(page).add(WITHDRAWAL_HEADER, f"{page}/delete?do=withdraw")


@routes.add("POST", f"{CONTEST_PAGE}/edit", "Change a contest", publishes=True)
async def send_contest_changes(caller: Caller, web: Web, request: Request, contest_id: int) -> Response:
    form = await organiser_form(web, request, request.path)
    access = await actions.current_contest(caller, contest_id, organised=True)
    try:
        body = body_of(ContestChanges, form)
        changes = body.changes()
        # An untouched deadline must not reopen a contest that was closed meanwhile. The field has no seconds.
        if rfc3339(changes.get("deadline_ms", 0))[TO_MINUTES] == form.get("shown_deadline", "")[TO_MINUTES]:
            changes.pop("deadline_ms", None)
        await actions.change_contest(caller, contest_id, changes, body.classes)
    except (Refused, Problem) as error:
        return _form_page(caller.node, web, request, form, access, explain_refusal(web, request, error, form))
    return web.redirect(f"/contests/{contest_id}")


@routes.add("POST", f"{CONTEST_PAGE}/delete", "Delete a contest")
async def send_contest_deletion(caller: Caller, web: Web, request: Request, contest_id: int) -> Response:
    form = await organiser_form(web, request, f"/contests/{contest_id}")
    delete = actions.withdraw_contest if form.get("do") == "withdraw" else actions.delete_contest
    await delete(caller, contest_id)
    return web.redirect("/contests")


# --- entries and judges --------------------------------------------------------------------------------
@routes.add("GET", f"{CONTEST_PAGE}/manage", "A contest's judges and entries, for its organisers")
def manage_contest_page(node: Node, web: Web, request: Request, contest_id: int) -> Response:
    return _manage_page(node, web, request, contest_id)


def _manage_page(
    node: Node, web: Web, request: Request, contest_id: int, error: Mistake | None = None, name: str = ""
) -> Response:
    cursors, start = list_of(node, request, f"entries/{contest_id}", int)
    with node.database.read() as rows:
        access = require_contest(rows, contest_id, request.viewer, organised=True)
        entries, end = entries_page(node, rows, access, start or 0, PAGE_LIMIT)
        return private_page(
            web, request, "contest_manage.html", 422 if error else 200, rows=rows, error=error, limits=LIMITS,
            contest=view_contest(node, rows, access), entries=entries, cursor=cursors.next(end),
            base=web.base(request), judge_name=name,
        )  # fmt: skip


@routes.add("POST", f"{CONTEST_PAGE}/manage", "Close a contest, change its judges, or end its marking")
async def send_contest_step(caller: Caller, web: Web, request: Request, contest_id: int) -> Response:
    form = await organiser_form(web, request, request.path)
    try:
        match step := form.get("do"):
            case "close":
                await actions.close_contest(caller, contest_id)
            case "end":
                await actions.end_marking(caller, contest_id)
                return web.redirect(f"/contests/{contest_id}/preview")
            case "keep":
                await actions.keep_priorities(caller, contest_id, body_of(KeptEntries, form).entries_each)
            case "add_judge":
                await actions.add_judge(caller, contest_id, form.get("name", ""))
            case "go_on":
                await actions.keep_judge_link(caller, contest_id, checked_id("judge", form.get("judge", "")))
            case "renew" | "revoke" | "remove":
                judge_id = checked_id("judge", form.get("judge", ""))
                await actions.change_judge(caller, contest_id, judge_id, step)
    except (Refused, Problem) as error:
        mistake = explain_refusal(web, request, error, form)
        return _manage_page(caller.node, web, request, contest_id, mistake, form.get("name", ""))
    return web.redirect(request.path)


# --- results -------------------------------------------------------------------------------------------
@routes.add("GET", f"{CONTEST_PAGE}/preview", "The results as they would be published")
def preview_results_page(node: Node, web: Web, request: Request, rows: Reader, contest_id: int) -> Response:
    access = require_contest(rows, contest_id, request.viewer, organised=True)
    cursors, start = list_of(node, request, f"results/{contest_id}", int)
    if access.contest.state == "open":
        return web.redirect(f"/contests/{contest_id}/manage")
    if access.contest.state == "judging" and access.contest.terms.judging == "members":
        ballots = valid_ballots(rows, access, withheld_entries(rows, access), suspended_voters(rows, access))
        contest = view_contest(node, rows, access)
        return web.page(
            request, "contest_vote_end.html", rows=rows, contest=contest, ballot_count=len(ballots)
        )
    placings = placings_of(node, rows, access, preview=True)
    class_name, marks_each = request.query.get("class"), max(1, len(access.contest.judges))
    results, end = results_page(
        node, rows, access, start or 0, PAGE_LIMIT, preview=True, class_name=class_name
    )
    return web.page(
        request, "contest_preview.html", rows=rows, contest=view_contest(node, rows, access), results=results,
        cursor=cursors.next(end), class_name=class_name, awards=("by_score", *AWARDS),
        here=return_path(request), unmarked=sum(line.marks < marks_each for line in placings.values()),
        is_changed=placings != placings_of(node, rows, access),
    )  # fmt: skip


@routes.add("POST", f"{CONTEST_PAGE}/preview", "Save awards, and publish the results", publishes=True)
async def send_awards(caller: Caller, web: Web, request: Request, contest_id: int) -> Response:
    """Fields that the organiser has not changed are empty, so they undo no decision of another organiser."""
    form = await organiser_form(web, request, request.path)
    for name, chosen in form.items():
        if name.startswith("award_") and chosen:
            entry_id, award = (
                checked_id("award", name.removeprefix("award_")),
                body_of(EntryDecision, {"award": chosen}).award,
            )
            await actions.decide_entry(caller, contest_id, entry_id, award=award)
    if form.get("do") != "publish":
        return web.redirect(safe_path(form.get("next", request.path)))
    await actions.end_marking(caller, contest_id, publishes=True)
    return web.redirect(f"/contests/{contest_id}")
