"""Marks a post, an upload, an album and more, hides them in every way, and searches every GET route for them.

    marked_site.py   the things, their marks, and their uses     add a new use of a post or an album here
    route_paths.py   the requests for each route                 a new route may need values here
    ways.py          the ways to hide, and from whom they hide   add a new way here

The control crawl comes first. It must see the marks, and it fills the caches.
"""

import re
from collections import defaultdict
from typing import NamedTuple

import pytest

from node.public_listener import make_api
from tests import almost_nothing
from tests.node.all_routes import API, DOCS, WEB_APP
from tests.node.features.visibility.inspection import Inspection
from tests.node.features.visibility.marked_site import ALBUM, ENTRY, JUDGED, POST, PRIVATE, marked_site
from tests.node.features.visibility.readers import GUEST, MEMBER, READERS, SERVER, VISITOR
from tests.node.features.visibility.route_paths import (
    HANDLERS,
    NEVER_SUCCESSFUL,
    NOT_REQUESTED,
    is_for_staff,
    requests_of,
    template_of,
)
from tests.node.features.visibility.ways import DISTRIBUTED_WAYS, PHOTOS, WAYS

pytestmark = pytest.mark.slow

IN_ALBUMS = {*PHOTOS, ALBUM}
PUBLIC = {
    "/@<username>": IN_ALBUMS,
    "/@<username>/feed.atom": {POST},
    "/albums/<id:album_id>": IN_ALBUMS,
    "/api/v1/timelines/public": {POST},
    "/events/<id:event_id>": {POST, ALBUM},
    "/explore": IN_ALBUMS,
    "/explore/pictures": PHOTOS,
    "/p/<id:post_id>": IN_ALBUMS,
    "/v1/albums": IN_ALBUMS,
    "/v1/albums/<id:album_id>/photos": PHOTOS,
    "/v1/community": IN_ALBUMS,
    "/v1/contests/<id:contest_id>/results": {ENTRY},
    "/v1/places/<name>/posts": {POST},
    "/v1/posts/<id:post_id>": IN_ALBUMS,
    "/v1/posts/<id:post_id>/comments": PHOTOS,
    "/v1/search": IN_ALBUMS,
    "/v1/search/suggestions": {POST},
    "/v1/tags/<name>/posts": {POST},
    "/v1/trends": {POST},
    "/v1/users/<id:user_id>/photos": {POST},
    "/v1/users/<id:user_id>/pinned": {POST},
    "/v1/users/<id:user_id>/tagged": PHOTOS,
}
# The routes in which a reader must find these things while nothing is hidden, so that the test is not blind.
CONTROL = {
    VISITOR: {
        **PUBLIC,
        "/albums/<id:album_id>/embed": IN_ALBUMS,
        "/p/<id:post_id>/embed": {POST},
        "/sitemap.xml": {POST},
        "/v1/contests/<id:contest_id>/marks": {JUDGED},
    },
    MEMBER: {
        **PUBLIC,
        "/": IN_ALBUMS,
        "/api/v1/favourites": {POST},
        "/api/v1/timelines/home": {POST},
        "/library": {ALBUM},
        "/messages/<id:conversation_id>": {POST},
        "/v1/albums/<id:album_id>/download": IN_ALBUMS,
        "/v1/archives/<id:archive_id>/file": PHOTOS,
        "/v1/contests/<id:contest_id>/entries": {JUDGED},
        "/v1/feed": IN_ALBUMS,
        "/v1/groups/<id:group_id>/posts": {POST},
        "/v1/library": {ALBUM},
        "/v1/notifications": PHOTOS,
        "/v1/saved": PHOTOS,
        "/v1/topics/<name>/records": {POST},
        "/v1/trash": {POST},
        "/v1/contests": {ENTRY},
        "/v1/users/<id:user_id>/awards": {ENTRY},
        "/trash": {POST},
    },
    GUEST: {"/p/shared/<token>": IN_ALBUMS, "/p/shared/<token>/download": IN_ALBUMS},
    SERVER: {"/ap/users/<id:user>/outbox": {POST}},
}
# These name a thing even while it is hidden (see ALLOWED), so they do not prove that the reader sees it.
KEEP_IDS = {
    *("/v1/archives/<id:archive_id>/file", "/v1/topics/<name>/records"),
    *("/albums/<id:album_id>", "/v1/albums/<id:album_id>/photos"),
}


class Allowed(NamedTuple):
    """What a reader gets of a hidden thing on purpose. The first three fields are regular expressions."""

    ways: str
    paths: str
    kinds: str  # of a `Finding`
    reason: str
    readers: tuple[str, ...] = READERS


ALLOWED = [
    Allowed(
        "^(only_)?for_|follow|links_|close_friend|group|blocked|^album_(deleted|trashed|widened)|from_albums"
        "|^account_(private|for_members|limited|suspended)|^restored_to_the_library|^site_opened"
        "|^album_hidden",
        r"^/media/\w+\.\w+\?viewer=.*signature=", "200",
        "A signed URL that the reader got earlier works for up to an hour (docs/users/sharing.md). Only "
        "deleting, trashing and moderating a photo end that at once.",
    ),
    Allowed(
        "", "^/ap/(posts|comments)/", "410",
        "Other servers learn that what was public has been withdrawn, so that they delete their copies.",
    ),
    Allowed(
        "", "^/v1/archives/.*/file", "id",
        "The member's own comments, likes and saved posts name what they were about.",
    ),
    Allowed(
        "", "^/v1/conversations", "id",
        "A message keeps the id of its post, which opens only for those who may see it.",
    ),
    Allowed(
        "", "^/v1/topics/network/records", "id",
        "The event `deleted` tells programs what to delete (docs/developers/topics.md).",
    ),
    Allowed(
        "", r"^(/v1)?/albums/{own_album}(/photos|/arrange)?(/\d+)?($|\?)", "id|200",
        "An album's owner gets a placeholder for a hidden photo, to be able to remove it.", (MEMBER,),
    ),
    Allowed(
        "", r"^(/v1/library(/\d+)?|/library/\d+)($|\?)", "id",
        "The library lists every album that has the member's own photo, but not a hidden one's title.",
        (MEMBER,),
    ),
    Allowed(
        "^account_deleted", "^(/v1)?/notifications", "word",
        "Those who added photos to an album learn by its title that it has been deleted.", (MEMBER,),
    ),
    Allowed(
        "^(member|author)_blocked", r"/feed\.atom$|^/media/(\w+\.\w+$|apps/\d+/\d+/0/)", ".*",
        "Atom feeds and public files are the same for all readers (docs/users/sharing.md).",
    ),
    Allowed(
        "^(member|author)_blocked", "", "hashtag",
        "The names of hashtags come from all public posts (node/features/discovery/README.md).",
    ),
    Allowed(
        "^site_for_members_only", r"^/media/(\w+\.\w+$|apps/|.*signature=)", "200|302|file",
        "Addresses of images still work, but cannot be guessed (docs/operators/site.md).",
    ),
    Allowed(
        "^federation_left", "^/media/", "200|file",
        "The post is still public, and so are its files.",
    ),
    Allowed(
        "^account_deleted|^(hidden|removed)_by_moderators", "^/v1/contests/seasons/.*/table", "id",
        "The league has the scores as they were published (node/features/contests/README.md).",
    ),
]  # fmt: skip


def is_allowed(inspection, way, finding):
    own_album = inspection.site.ids["own_album"]
    return any(
        inspection.name in entry.readers
        and re.search(entry.ways, way.name)
        and re.search(entry.paths.replace("{own_album}", own_album), finding.path)
        and re.fullmatch(entry.kinds, finding.kind)
        for entry in ALLOWED
    )


async def leaks(way, inspection, requests, things):
    """Return one line for each route that reveals any of the things."""
    by_route = defaultdict(list)
    for finding in await inspection.search(requests, things) if things else ():
        if not is_allowed(inspection, way, finding):
            by_route[template_of(finding.path)].append(finding)
    return [
        f"the {inspection.name} gets {', '.join(sorted({f'{row.thing}:{row.kind}' for row in rows}))} "
        f"from {template}, such as {rows[0].evidence} in {rows[0].path}"
        for template, rows in sorted(by_route.items())
    ]


async def gaps_anywhere(inspection, requests, things):
    """Return a line for each thing that the reader finds in none of its routes in CONTROL."""
    gaps = []
    for thing in sorted(things):
        templates = [template for template, shown in CONTROL[inspection.name].items() if thing in shown]
        if templates and not await inspection.finds(requests, thing, set(templates) - KEEP_IDS):
            gaps.append(f"the {inspection.name} misses the {thing}")
    return gaps


async def gaps_in_control(inspection, requests, things):
    """Return a line for each route of CONTROL in which the reader does not find one of the things."""
    return [
        f"the {inspection.name} misses the {thing} in {template}"
        for template, shown in CONTROL[inspection.name].items()
        for thing in sorted(shown & things)
        if not await inspection.finds(requests, thing, {template})
    ]


async def problems_of(way, site, inspections, before):
    """Hide, search, and undo it if possible. `before` has the things that are hidden already, by reader."""
    hidden = {reader: before[reader] | way.hides[reader] for reader in READERS}
    steps = way.run(site)
    await (steps if way.is_final else anext(steps))
    await site.settled()
    if way.hides[MEMBER]:
        await site.export()
    requests, lines = requests_of(site), []
    for inspection in inspections:
        reader = inspection.name
        lines += await leaks(way, inspection, requests, hidden[reader] - before[reader])
        lines += await gaps_anywhere(inspection, requests, site.things.keys() - hidden[reader])
        if any(inner.hides[reader] for inner in way.inner):
            await inspection.extend_control(requests)
    problems = [f"{way.name}: {line}" for line in lines]
    for inner in way.inner:
        problems += await problems_of(inner, site, inspections, hidden)
    if way.is_final:
        return problems

    await anext(steps, None)
    if is_outermost := not any(before.values()):
        await site.node.settled()
        await site.befriend()
        await site.export()
    await site.settled()
    requests, gaps = requests_of(site), gaps_in_control if is_outermost else gaps_anywhere
    for inspection in inspections:
        lines = await gaps(inspection, requests, hidden[inspection.name] - before[inspection.name])
        problems += [f"{way.name}, undone: {line}" for line in lines]
    return problems


def series_of(ways):
    """Split the ways into series that can share a site: each needs all the things that it hides."""
    series, lost = [[]], set()
    for way in ways:
        things = set().union(*way.hides.values())
        if lost & things or (lost and not way.is_final):
            series, lost = [*series, []], set()
        series[-1].append(way)
        lost |= things if way.is_final else set()
    return series


@pytest.mark.parametrize(
    "series", series_of(WAYS), ids=lambda series: f"{series[0].name}-to-{series[-1].name}"
)
async def test_no_route_shows_what_is_hidden(tmp_path, started_nodes, series):
    await run_series(tmp_path, started_nodes, series)


async def test_no_route_shows_the_trash_with_distributed_rows(tmp_path, started_nodes, monkeypatch):
    if not almost_nothing.IS_ON:
        almost_nothing.install(monkeypatch.setattr)
    await run_series(tmp_path, started_nodes, DISTRIBUTED_WAYS)


async def run_series(folder, started_nodes, series):
    async with marked_site(folder, started_nodes) as site:
        inspections, requests = [Inspection(site, name) for name in READERS], requests_of(site)
        for inspection in inspections:
            await inspection.crawl_control(requests)
        problems = coverage_problems(inspections)
        for inspection in inspections:
            gaps = await gaps_in_control(inspection, requests, site.things.keys())
            problems += [f"control: {line}" for line in gaps]
        problems += [f"control: no reader gets {mark}" for mark in unseen_marks(site, inspections)]
        lost = dict.fromkeys(READERS, frozenset())
        for way in series:
            problems += await problems_of(way, site, inspections, lost)
            if way.is_final:
                lost = {reader: lost[reader] | way.hides[reader] for reader in READERS}
        problems += [line for inspection in inspections for line in private_leaks(inspection)]
    assert not problems, "\n".join(["", *problems])


def private_leaks(inspection):
    """Return a line for each private mark that the reader has got, or by which it has found something."""
    name, search = inspection.name, f"/v1/search?q={PRIVATE}"
    marks = inspection.reader.private_marks.items()
    return [
        *(f"the {name} gets the private {mark} in {path}" for (_, mark), path in marks),
        *(
            f"the {name} finds the {thing} in {search}"
            for thing, paths in inspection.seen.items()
            if search in paths
        ),
    ]


def unseen_marks(site, inspections):
    marks = {mark for thing in site.things.values() for mark in thing.marks - thing.authors_marks}
    for inspection in inspections:
        for by_path in inspection.seen.values():
            marks = marks.difference(*by_path.values())
    return sorted(marks)


def coverage_problems(inspections):
    """Return the routes that the control has not exercised, and the entries of lists that are out of date."""
    answered = {
        template_of(path)
        for inspection in inspections
        for path, response in inspection.control.items()
        if not response.is_error and not response.headers.get("location", "").startswith("/sign-in")
    }
    staff = {template for template, (route, _) in HANDLERS.items() if is_for_staff(route)}
    listed = NOT_REQUESTED.keys() | NEVER_SUCCESSFUL.keys()
    return [
        f"{template}: {advice}"
        for templates, advice in (
            (
                HANDLERS.keys() - answered - staff - listed,
                "no reader gets an answer; add what it shows to marked_site.py and its values to "
                "route_paths.py, or list it in NEVER_SUCCESSFUL with the reason",
            ),
            (staff & answered, "it is for admins or moderators, but answers another reader"),
            (NEVER_SUCCESSFUL.keys() & answered, "it answers now; remove it from NEVER_SUCCESSFUL"),
            (listed - HANDLERS.keys(), "there is no such route; remove it from route_paths.py"),
        )
        for template in sorted(templates)
    ]


async def test_the_routes_in_the_source_are_those_that_a_node_serves(started_nodes, node):
    served = {
        (endpoint.route.method, endpoint.route.path) for endpoint in make_api(started_nodes[0])._endpoints
    }
    modules = {
        (route.method, route.path): handler.__module__
        for routes in (*API, *WEB_APP, DOCS)
        for route, handler in routes.handlers
    }
    assert served - modules.keys() == set(), "all_routes.py does not find these routes"
    # A node serves these only if it has an identity provider.
    assert {modules[route].rpartition(".")[0] for route in modules.keys() - served} == {"node.features.oidc"}
