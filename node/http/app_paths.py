"""The paths for apps of any origin. They never accept the session cookie, so other sites cannot use it."""

from typing import Final

import msgspec

from node.http.problems import answer
from node.http.request import JSON, Response
from node.runtime.problems import Problem

APP_API: Final = "/api/"
APP_TAG: Final = "mastodon"  # of its routes, which are not in the OpenAPI document
SERVER_TAG: Final = "activitypub"  # of the routes for other servers, which are not in it either
FOR_ALL_ORIGINS: Final = (
    "/.well-known/webfinger",
    *(APP_API, "/media/apps/", "/oauth/token", "/oauth/revoke", "/nodeinfo/"),
    *("/.well-known/nodeinfo", "/.well-known/host-meta", "/.well-known/oauth-authorization-server"),
)
APP_CORS: Final = (
    ("Access-Control-Allow-Origin", "*"),
    ("Access-Control-Expose-Headers", "Link, X-RateLimit-Limit, X-RateLimit-Remaining, X-RateLimit-Reset"),
)
# Apps show the sentence of a 422 to their user, and do not expect these statuses.
AS_UNPROCESSABLE: Final = ("conflict", "too_large", "unsupported_media", "in_review", "edit_locked")


def answer_app_problem(problem: Problem) -> Response:
    """Return a problem as apps expect it: a sentence in `error`."""
    usual = answer(problem)
    return Response(
        422 if problem.code in AS_UNPROCESSABLE else usual.status,
        msgspec.json.encode({"error": problem.detail, "code": problem.code}),
        [("Content-Type", JSON), *(line for line in usual.headers if line[0] != "Content-Type")],
    )
