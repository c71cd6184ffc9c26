"""Installs the routes and pages of contests, and closes contests at their deadlines."""

from node.features.contests import (
    admin_api,
    api,
    entries_api,
    entry_pages,
    handover_pages,
    marking_api,
    marking_pages,
    night_api,
    night_pages,
    organiser_pages,
    pages,
    season_pages,
    seasons_api,
)
from node.features.contests.award_commands import AWARDS_FILL, FillAwards
from node.features.contests.commands import CloseDueContests, next_deadline_ms
from node.features.contests.reads import contest_of_entry
from node.features.contests.score_html import by_class, leading_ids, league_cells, points
from node.features.installation import App
from node.features.library.views import EntryContests


def install(app: App) -> None:
    app.web.pages.environment.globals.update(
        points=points, by_class=by_class, leading_ids=leading_ids, league_cells=league_cells
    )
    app.serve(api.routes, pages.routes, organiser_pages.routes, seasons_api.routes, season_pages.routes)
    app.serve(admin_api.routes, handover_pages.routes)
    app.serve(entries_api.routes, entry_pages.routes)
    app.serve(marking_api.routes, marking_pages.routes)
    app.serve(night_api.routes, night_pages.routes)
    app.add(EntryContests(contest_of_entry))
    app.fill(AWARDS_FILL.next_ms, FillAwards())
    app.when_due(next_deadline_ms, CloseDueContests(), every_s=1, event="contests_closed")
