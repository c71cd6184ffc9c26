"""The documents by which apps recognize this server: RFC 8414, host-meta (RFC 6415) and NodeInfo."""

from html import escape
from typing import Final

from node.features.mastodon.routes import MastodonRoutes
from node.features.mastodon.site_numbers import SiteNumbers
from node.features.oauth import scopes
from node.http.request import Request, Response, render
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import EVERYONE
from node.runtime.version import VERSION
from node.web.shell import AUTHORIZE, Web

NODEINFO_SCHEMA: Final = "http://nodeinfo.diaspora.software/ns/schema/"
NODEINFO_VERSIONS: Final = ("2.0", "2.1")
CLIENT_AUTHENTICATION: Final = ("client_secret_basic", "client_secret_post")

routes = MastodonRoutes()


@routes.add("GET", "/.well-known/oauth-authorization-server", "How apps sign in", sign_in="ignored")
def authorization_server(web: Web, request: Request) -> Response:
    base = web.base(request)
    return render(
        {
            "issuer": base,
            "authorization_endpoint": base + AUTHORIZE,
            "token_endpoint": f"{base}/oauth/token",
            "revocation_endpoint": f"{base}/oauth/revoke",
            "app_registration_endpoint": f"{base}/api/v1/apps",
            "scopes_supported": scopes.SUPPORTED,
            "response_types_supported": ["code"],
            "response_modes_supported": ["query"],
            "grant_types_supported": ["authorization_code", "client_credentials"],
            "code_challenge_methods_supported": ["S256"],
            "token_endpoint_auth_methods_supported": CLIENT_AUTHENTICATION,
            "revocation_endpoint_auth_methods_supported": CLIENT_AUTHENTICATION,
        }
    )


@routes.add("GET", "/.well-known/host-meta", "The host of this site's API", sign_in="ignored")
def host_meta(web: Web, request: Request) -> Response:
    """Apps take the host from the template."""
    template = escape(web.base(request) + "/.well-known/webfinger?resource={uri}")
    text = (
        '<?xml version="1.0" encoding="UTF-8"?>\n<XRD xmlns="http://docs.oasis-open.org/ns/xri/xrd-1.0">\n'
        f'  <Link rel="lrdd" template="{template}"/>\n</XRD>\n'
    )
    return Response(200, text.encode(), [("Content-Type", "application/xrd+xml; charset=utf-8")])


@routes.add("GET", "/.well-known/nodeinfo", "Where the NodeInfo documents are", sign_in="ignored")
def nodeinfo_links(web: Web, request: Request) -> Response:
    base = web.base(request)
    links = [{"rel": NODEINFO_SCHEMA + name, "href": f"{base}/nodeinfo/{name}"} for name in NODEINFO_VERSIONS]
    return render({"links": links})


@routes.add("GET", "/nodeinfo/<schema>", "The software of this site", sign_in="ignored")
async def nodeinfo(node: Node, numbers: SiteNumbers, schema: str) -> Response:
    if schema not in NODEINFO_VERSIONS:
        raise Problem("not_found", f"the versions of NodeInfo are {' and '.join(NODEINFO_VERSIONS)}")
    site, counts = node.site.view(), await numbers.stats()
    usage = {"users": {"total": counts.users, "activeMonth": counts.active_users}, "localPosts": counts.posts}
    return render(
        {
            "version": schema,
            "software": {"name": "heliograph", "version": VERSION},
            "protocols": [] if site.federation == "off" else ["activitypub"],
            "services": {"inbound": [], "outbound": ["atom1.0"]},
            "openRegistrations": site.sign_up == "open",
            "usage": usage if site.readers == EVERYONE else {"users": {}},
            # By `upstream`, libraries choose the API for software whose name they do not know.
            "metadata": {"nodeName": site.name or "Heliograph", "upstream": {"name": "mastodon"}},
        }
    )
