"""What an app asks for when it starts, and the answers for everything that the site does not offer."""

from typing import Annotated, Any, Final

import msgspec

from node.features.announcements.actions import mark_read
from node.features.mastodon import account_actions, instance_views
from node.features.mastodon.people_views import markers, own_source
from node.features.mastodon.rendering import base_of, rendering_for
from node.features.mastodon.routes import MastodonRoutes, not_offered
from node.features.mastodon.site_numbers import SiteNumbers
from node.features.notifications.marker_commands import TIMELINES
from node.http.app_scopes import ANY
from node.http.request import Request, Response, render
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social import site_texts
from node.social.people import NOBODY
from storage.rows import Reader

routes = MastodonRoutes()

ANNOUNCEMENTS: Final = "/api/v1/announcements"
ANNOUNCEMENT: Final = f"{ANNOUNCEMENTS}/<id:announcement_id>"
REACTION: Final = f"{ANNOUNCEMENTS}/<id:_id>/reactions/<_name>"
EMPTY_LISTS: Final = (
    *("v1/custom_emojis", "v1/lists", "v1/filters", "v2/filters", "v1/endorsements"),
    *("v1/featured_tags", "v1/featured_tags/suggestions", "v1/domain_blocks", "v1/trends/links"),
    *("v1/instance/peers", "v1/instance/activity", "v1/instance/domain_blocks"),
    *(
        f"v1/accounts/<id:_id>/{name}"
        for name in ("lists", "featured_tags", "endorsements", "identity_proofs")
    ),
)
NOT_OFFERED: Final = {  # the sentence, by the methods and paths that it answers
    "This site has no lists.": ("POST v1/lists", "GET v1/lists/<id:_id>", "GET v1/timelines/list/<id:_id>"),
    "This site has no filters; mute an account instead.": ("POST v1/filters", "POST v2/filters"),
    "This site has no polls.": ("GET v1/polls/<id:_id>", "POST v1/polls/<id:_id>/votes"),
    "Only admins can block a server; block its accounts instead.": (
        "POST v1/domain_blocks",
        "DELETE v1/domain_blocks",
    ),
    "Profiles on this site cannot feature hashtags or accounts.": (
        "POST v1/featured_tags",
        *(f"POST v1/accounts/<id:_id>/{verb}" for verb in ("pin", "unpin", "endorse", "unendorse")),
    ),
    "This site keeps no notes about accounts.": ("POST v1/accounts/<id:_id>/note",),
    "Suggestions cannot be removed; mute the account instead.": ("DELETE v1/suggestions/<id:_id>",),
    "Sign up on the site in a browser, then sign in here.": ("POST v1/accounts",),
}


class MarkerNames(msgspec.Struct, frozen=True):
    timeline: tuple[str, ...] = ()


class AnnouncementFilter(msgspec.Struct, frozen=True):
    with_dismissed: bool = True  # apps expect read ones too, as Mastodon sends them


class Place(msgspec.Struct, frozen=True):
    last_read_id: Annotated[int, msgspec.Meta(ge=0, lt=2**63 - 1)] | None = None


class NewMarkers(msgspec.Struct, frozen=True):
    home: Place = Place()
    notifications: Place = Place()


@routes.add("GET", "/api/v1/instance", "The site", sign_in="ignored")
async def instance_v1(node: Node, request: Request, numbers: SiteNumbers) -> Response:
    return render(instance_views.instance_v1(node, base_of(node, request), await numbers.stats()))


@routes.add("GET", "/api/v2/instance", "The site", sign_in="ignored")
async def instance_v2(node: Node, request: Request, numbers: SiteNumbers) -> Response:
    return render(instance_views.instance_v2(node, base_of(node, request), await numbers.stats()))


@routes.add("GET", "/api/v1/instance/rules", "The site's rules", sign_in="ignored")
def instance_rules(node: Node) -> Response:
    return render(instance_views.rules(node))


@routes.add("GET", "/api/v1/instance/extended_description", "The site's welcome", sign_in="ignored")
def instance_description(node: Node, rows: Reader, request: Request) -> Response:
    return render(instance_views.extended_description(rendering_for(node, rows, request)))


@routes.add("GET", "/api/v1/instance/privacy_policy", "The site's privacy policy", sign_in="ignored")
def instance_privacy_policy(node: Node, rows: Reader, request: Request) -> Response:
    return render(instance_views.site_text(rendering_for(node, rows, request), site_texts.PRIVACY))


@routes.add("GET", "/api/v1/instance/terms_of_service", "The site's terms", sign_in="ignored")
def instance_terms(node: Node, rows: Reader, request: Request) -> Response:
    terms = instance_views.site_text(rendering_for(node, rows, request), site_texts.TERMS)
    day = terms["updated_at"].partition("T")[0]
    return render({**terms, "effective_date": day, "effective": True, "succeeded_by": None})


@routes.add(
    "GET", ANNOUNCEMENTS, "Announcements for members", sign_in="optional", for_visitors=True, scope=ANY
)
def show_announcements(
    node: Node, rows: Reader, request: Request, parameters: AnnouncementFilter
) -> Response:
    if request.viewer == NOBODY:
        return render([])
    announcements = instance_views.announcements(rendering_for(node, rows, request))
    return render([shown for shown in announcements if parameters.with_dismissed or not shown["read"]])


@routes.add("POST", f"{ANNOUNCEMENT}/dismiss", "Mark an announcement as read", scope="write:accounts")
async def dismiss_announcement(caller: Caller, announcement_id: int) -> Response:
    await mark_read(caller, announcement_id)
    return render({})


@routes.add("PUT", REACTION, "Not offered", scope=ANY)
@routes.add("DELETE", REACTION, "Not offered", scope=ANY)
def react_to_announcement(_id: int, _name: str) -> Response:
    raise not_offered("Announcements on this site have no reactions.")


@routes.add("GET", "/api/v1/instance/translation_languages", "No languages", sign_in="ignored")
def translation_languages() -> Response:
    return render({})


@routes.add("GET", "/api/v1/preferences", "The user's defaults", scope="read:accounts")
def preferences(node: Node, rows: Reader, viewer: int) -> Response:
    source = own_source(node, rows, viewer)
    return render(
        {
            "posting:default:visibility": source["privacy"],
            "posting:default:sensitive": source["sensitive"],
            "posting:default:language": None,
            "reading:expand:media": "default",
            "reading:expand:spoilers": False,
            "reading:autoplay:gifs": False,
        }
    )


@routes.add("GET", "/api/v1/markers", "Where the user has stopped reading", scope="read:statuses")
def show_markers(rows: Reader, viewer: int, parameters: MarkerNames) -> Response:
    return render(markers(rows, viewer, parameters.timeline))


@routes.add("POST", "/api/v1/markers", "Store where the user has stopped reading", scope="write:statuses")
async def set_markers(node: Node, caller: Caller, parameters: NewMarkers) -> Response:
    places = {timeline: getattr(parameters, timeline).last_read_id for timeline in TIMELINES}
    given = {timeline: place for timeline, place in places.items() if place is not None}
    for timeline, place in given.items():
        await account_actions.set_marker(caller, timeline, place)
    with node.database.read() as rows:
        return render(markers(rows, caller.user, given))


def _serve(method: str, path: str, sentence: str) -> None:
    """Answer with an empty list, or with the sentence if there is one."""

    def with_id(_id: int = 0) -> Response:
        if sentence:
            raise not_offered(sentence)
        return render([])

    def without_id() -> Response:
        return with_id()

    handler: Any = with_id if "<" in path else without_id
    routes.add(method, f"/api/{path}", "Not offered", sign_in="optional", for_visitors=True, scope=ANY)(
        handler
    )


for _path in EMPTY_LISTS:
    _serve("GET", _path, "")
for _sentence, _requests in NOT_OFFERED.items():
    for _request in _requests:
        _serve(_request.split()[0], _request.split()[1], _sentence)
