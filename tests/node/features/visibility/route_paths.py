"""Turns every GET route into requests about the things of a `MarkedSite`.

Names of parameters come from a route's path and its query's type. Pages have no such type, so the names that
their functions read from `request.query` are used.
"""

import inspect
import re
from datetime import UTC, datetime
from functools import cache
from itertools import product
from urllib.parse import urlencode

import msgspec.inspect as types

from node.http.routes import PARAMETER
from node.server.direct_routes import CONVERTERS, Paths
from node.server.endpoints import Endpoint
from tests.node.all_routes import API, DOCS, WEB_APP
from tests.node.features.test_every_route import plain
from tests.node.features.visibility.marked_site import COMMON, PRIVATE, STEMS

HANDLERS = {
    route.path: (route, handler)
    for routes in (*API, *WEB_APP, DOCS)
    for route, handler in routes.handlers
    if route.method == "GET"
}

# Routes that are never requested, with the reason.
NOT_REQUESTED = {
    "/v1/events": "an endless stream",
    "/api/v1/streaming": "an endless stream",
    "/api/v1/streaming/": "an endless stream",
    "/api/v1/streaming/<name>": "an endless stream",
    "/api/v1/streaming/<name>/<part>": "an endless stream",
    "/assets/<version>/<path:name>": "files of the program",
    "/openapi.json": "made from the routes alone",
    "/docs": "a file of the program",
    "/docs/<name>": "files of the program",
}
# Routes that are requested and searched, but give none of the readers a successful answer, with the reason.
# Routes for admins and moderators need no entry: they must refuse all readers.
NEVER_SUCCESSFUL = {
    template: reason
    for reason, templates in {
        "always refused: the site has no lists or polls": (
            "/api/v1/lists/<id:_id>", "/api/v1/timelines/list/<id:_id>", "/api/v1/polls/<id:_id>",
        ),
        "needs an identity provider": (
            "/settings/provider", "/sign-in/oidc/callback", "/sign-in/oidc/join",
            "/sign-in/oidc/link/<token>",
        ),
        "a step of signing in, which needs a secret, a registered app or a host name": (
            "/sign-in/new-password/<token>", "/sign-in/address/<token>", "/setup/<token>",
            "/settings/terminal", "/oauth/authorize", "/api/v1/apps/verify_credentials",
            "/v1/sessions/passkey", "/v1/users/me/security/passkeys",
        ),
        "settings for deliveries to other servers": (
            "/api/v1/push/subscription", "/settings/weekly-mail/off/<token>", "/v1/webhooks/<id:webhook_id>",
            "/settings/webhooks/<id:webhook_id>",
        ),
        "only for records that programs have written, and not for the topics of the network": (
            "/v1/topics/<name>/files/<file>", "/live/state",
        ),
        "a consumer group gets what /v1/topics/<name>/records has": (
            "/v1/topics/<name>/groups/<group>", "/v1/topics/<name>/groups/<group>/members/<member>/records",
        ),
        "needs a video, which takes seconds to encode": (
            "/media/videos/<id:post_id>/<id:media_id>/master.m3u8",
            "/media/videos/<id:post_id>/<id:media_id>/manifest.mpd",
            "/media/videos/<id:post_id>/<id:media_id>/captions/<name>",
            "/media/videos/<id:post_id>/<id:media_id>/early/<name>", "/media/playlists/<name>",
        ),
        "only for a post or comment that other servers have got under a second address": (
            "/ap/posts/<id:item>/<id:generation>", "/ap/comments/<id:item>/<id:generation>",
        ),
        "only for a message to another server": ("/ap/messages/<id:conversation>/<id:message>",),
        "the offset of the reader's unfinished upload": ("/v1/uploads/<id:media_id>",),
        "the order of a draw for seats": ("/v1/booking/events/<id:event_id>/draw",),
        "the site's logo": ("/media/site/<version>/<name>",),
    }.items()
    for template in templates
}  # fmt: skip
# Parameters of queries that select no things: positions in lists, signatures, and the state of forms.
NOT_VARIED = {
    *("cursor", "waiting_cursor", "after", "limit", "offset", "max_id", "min_id", "since_id", "wait"),
    *("viewer", "expires", "signature", "passing", "avatar", "framed", "again", "edition", "access"),
    *("separator", "class_name", "class", "part", "partition", "key", "number", "next", "done"),
    *("timeline", "exclude_types", "none", "audience", "form", "code", "ended", "state", "request"),
    *("camera", "lens", "changed", "most", "maxwidth", "maxheight", "format", "albums_after"),
}
# Parameters that pages read in a loop or a list, where their source does not show the names.
READ_INDIRECTLY = {
    "/library": ("q", "keyword"),
    "/library/change": ("action", "title"),
    **dict.fromkeys(("/library/add", "/library/pick", "/new", "/stories/new"), ("media",)),
}
_source = cache(inspect.getsource)
_READ_FROM_QUERY = re.compile(r"""request\.query\.get\(["'](\w+)["']""")


def path_values(site):
    """Return the values of parameters in paths. A key is a name, several names whose values belong together,
    or a text of the route's path that ends with the parameter. The longest key that fits is used. The first
    value should be the one that is closest to the marked things."""
    ids, post, photos = site.ids, site.post, site.photos
    users = [site.ada.id, site.bob.id, site.mia.id]
    posts = [*(thing.id for thing in photos), ids["own_post"]]
    media = [*(thing.media_id for thing in photos), ids["own_media"]]
    of_library = [(thing.id, thing.media_id) for thing in (site.part, site.old_file, site.private)]
    tags = [*(f"{thing.stem}tag" for thing in photos), COMMON]
    replies = [reply for _, _, reply in ids["comments"]]
    return {
        **dict.fromkeys(("user_id", "user"), users),
        "username": ["ada", "bob", "mia"],
        "post_id": [*posts, site.part.id, site.private.id],
        "/scheduled_statuses/<id:post_id>": [*posts, ids["scheduled"]],
        "/api/v1/notifications/<id:event_id>": ids["notifications"],
        "status_id": [*posts, *replies, *ids["statuses"]],
        "media_id": [*media, site.private.media_id],
        "post_id media_id": [*zip(posts, media, strict=True), *of_library],
        "post_id comment_id": [(post_id, comment) for post_id, comment, _ in ids["comments"]],
        "album_id": [site.album.id, ids["bobs_album"], ids["own_album"], ids["child_album"]],
        "album_id media_id": [
            (site.album.id, site.upload.media_id),
            (site.album.id, post.media_id),
            (ids["bobs_album"], site.contribution.media_id),
            (ids["bobs_album"], post.media_id),
            (ids["own_album"], post.media_id),
            *((ids["bobs_album"], thing.media_id) for thing in (site.part, site.old_file)),
        ],
        "event_id": [ids["event"], ids["own_event"]],
        "number": [ids["ticket"]],
        "group_id": [site.group.id, ids["own_group"]],
        "contest_id": [contest for contest, _ in ids["entries"]],
        "contest_id entry_id": ids["entries"],
        "season_id": ids["seasons"],
        **dict.fromkeys(("conversation_id", "conversation"), (ids["conversation"],)),
        **dict.fromkeys(("message_id", "message"), (ids["message"],)),
        "story_id": [ids["story"]],
        "highlight_id": [ids["highlight"]],
        "collection_id": [ids["collection"]],
        "archive_id": [ids["archive"]],
        "link_id": [ids["own_link"]],
        "_id": [site.ada.id],
        "generation": range(1, 6),  # a post that was hidden returns under a new address
        "schema": ["2.0"],
        "/ap/posts/<id:item>": posts[:2],
        "/ap/comments/<id:item>": replies[:2],
        "/p/shared/<token>": list(site.links.values()),
        "/join/<token>": [ids["invitation"]],
        "/tags/<name>": tags,
        "/tag/<name>": tags,
        "/places/<name>": [f"{post.stem}place"],
        "/topics/<name>": ["network"],
        "/texts/<name>": ["privacy"],
        "/docs/site/<name>": ["privacy"],
        "/media/<id:post_id>/<id:media_id>/<name>": ["large.jpeg", "large.avif"],
        # Links lead to the true values of these.
        **dict.fromkeys(("/media/<name>", "/<signature>/<name>", "signature", "reader"), ("1",)),
    }


def query_values(site):
    """Return the values of parameters in queries, apart from booleans and choices, which their types list."""
    ids, users = site.ids, [site.ada.id]
    posts, albums = [thing.id for thing in site.photos], [site.album.id, ids["bobs_album"]]
    media = [thing.media_id for thing in site.photos]
    urls = [f"{site.base}/p/{post_id}" for post_id in posts[:2]] + [f"{site.base}/ap/posts/{site.post.id}"]
    return {
        "q": [COMMON, *STEMS.values(), PRIVATE, *urls],
        **dict.fromkeys(("by", "user_id", "organiser", "account_id", "id"), users),
        **dict.fromkeys(("name", "acct", "username"), ("ada",)),
        **dict.fromkeys(("album_id", "album"), albums),
        "post": posts,
        "group_id": [site.group.id],
        "parent": [site.album.id, ids["own_album"]],
        "posts": [",".join(posts)],
        "media_id": media[:1],
        "photo_ids": [",".join(media), *media],
        **dict.fromkeys(("media", "media_ids"), (*media, site.private.media_id, ids["own_media"])),
        **dict.fromkeys(("keyword", "begins"), (f"{PRIVATE}keyword",)),
        "action": ["add_to_album"],
        "title": [site.album.stem],
        "uri": urls,
        "url": [*urls, *(f"{site.base}/albums/{album_id}" for album_id in albums)],
        **dict.fromkeys(("year", "until"), (datetime.now(UTC).year,)),
        "month": [f"{datetime.now(UTC):%Y-%m}"],
        "page": ["true", "posts-1", "people-1"],
        "from": ["start"],
        "collection": [ids["collection"]],
        "judge_token": [ids["judge_token"]],
        "judge_id": [ids["judge"]],
        "resource": [f"acct:ada@{site.base.partition('//')[2]}"],
        **dict.fromkeys(("tagged", "tag", "any", "all"), (f"{site.post.stem}tag",)),
        "types": ["mention"],
        "topic": ["network"],
        "to": ["ada"],
        "season": ids["seasons"][:1],
        "copy": [contest for contest, _ in ids["entries"][:1]],
        # Pages do not list their choices in a type.
        "kind": ["posts", "albums", "comments", "events", "places", "tags", "people"],
        "list": ["booked"],
        "period": ["year"],
        "sort": ["most_liked"],
        "show": ["all"],
        **dict.fromkeys(("loose", "unused"), ("true",)),
        "select": ["all"],
        "comment": [reply for _, _, reply in ids["comments"]][:1],
        "message": [ids["message"]],
    }


def is_for_staff(route):
    return route.admins_only or route.moderators_only


def requests_of(site):
    """Return the paths with their queries, by route. Fails if a parameter has no values."""
    in_path, in_query, requests, unknown = path_values(site), query_values(site), {}, []
    for template, (route, _) in HANDLERS.items():
        if template in NOT_REQUESTED:
            continue
        try:
            paths = _paths(route, in_path)
        except KeyError as error:
            if not (is_for_staff(route) or template in NEVER_SUCCESSFUL):
                unknown.append(f"{template}: add values for {error} to `path_values`")
                continue
            paths = [PARAMETER.sub("1", template)]
        if is_for_staff(route):
            requests[template] = paths[:1]
            continue
        fields = _fields(template)
        unknown += [
            f"{template}: add values for {name!r} to `query_values`, or list it in NOT_VARIED"
            for name, (_, values) in fields.items()
            if not values and name not in in_query
        ]
        requests[template] = [path + query for path in paths for query in _queries(fields, in_query)]
    assert not unknown, "\n".join([f"Parameters without values, in {__name__}:", *unknown])
    return requests


def _paths(route, values):
    """Raises KeyError with the name of a parameter that has no values."""
    left = {match[2]: route.path[: match.end()] for match in PARAMETER.finditer(route.path)}
    choices = []
    for key in sorted(values, key=len, reverse=True):
        names = [name for name, start in left.items() if start.endswith(key)] if "<" in key else key.split()
        if names and left.keys() >= set(names):
            rows = [row if len(names) > 1 else [row] for row in values[key]]
            choices.append([dict(zip(names, row, strict=True)) for row in rows])
            left = {name: start for name, start in left.items() if name not in names}
    if left:
        raise KeyError(next(iter(left)))
    merged = ({name: value for part in parts for name, value in part.items()} for parts in product(*choices))
    return [route.template.format_map(chosen) for chosen in merged]


@cache
def _fields(template):
    """Return by name whether a parameter of the query is required, and the values that its type lists."""
    route, handler = HANDLERS[template]
    of_apps = inspect.signature(handler).parameters.get("parameters")
    if kind := route.query or (of_apps and of_apps.annotation):
        fields = {
            field.encode_name: (field.required, _listed_values(field))
            for field in types.type_info(kind).fields
        }
    else:
        names = _names_read(handler, set()).union(READ_INDIRECTLY.get(template, ()))
        fields = dict.fromkeys(sorted(names), (False, ()))
    return {name: field for name, field in fields.items() if name not in NOT_VARIED or field[1]}


def _names_read(function, visited):
    """Return the names that a function, or one that it calls, reads from the query."""
    visited.add(function)
    source = _source(function)
    names = set(_READ_FROM_QUERY.findall(source))
    for word in re.findall(r"\w+", source):
        called = function.__globals__.get(word)
        if inspect.isfunction(called) and called not in visited and "request" in called.__code__.co_varnames:
            names |= _names_read(called, visited)
    return names


def _listed_values(field):
    match kind := plain(field.type):
        case types.BoolType():
            return ["false" if field.default is True else "true"]
        case types.LiteralType():
            return [value for value in kind.values if value != field.default]
    return ()


def _queries(fields, known):
    """Return a query for each value of each parameter. The others are left out, unless they are required or
    are the text of a search."""
    values = {name: listed or known.get(name, ()) for name, (_, listed) in fields.items()}
    needed = [name for name, (is_required, _) in fields.items() if is_required or name in ("q", "action")]
    usual = {name: value for name in needed for value in values[name][:1]}
    queries = [{}, usual, *(usual | {name: value} for name in values for value in values[name])]
    return list(dict.fromkeys(f"?{urlencode(query)}" if query else "" for query in queries))


@cache
def _matcher():
    paths = Paths()
    for route, handler in HANDLERS.values():
        names = PARAMETER.findall(route.path)
        if all(converter in CONVERTERS for converter, _ in names):
            paths.add(Endpoint(route, handler), names)
    return paths


@cache
def template_of(path):
    """Return the path of the route that answers a request, or "" if there is none."""
    match = _matcher().find(path.partition("?")[0])
    return match[0].route.path if match else ""
