"""The forms for API keys on the page /settings/security."""

from cluster.partition.commands import Refused
from node.features.sign_in.api_keys_api import delete_key, make_key
from node.features.sign_in.security_actions import AccountSecurity
from node.features.sign_in.security_pages import PATH, STALE, saved, security_page
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import Node
from node.social.api_keys import ALL, TOPICS
from node.web.shell import Web, private_page

routes = Routes(WEB)


@routes.add("POST", f"{PATH}/keys", "Make an API key")
async def make_api_key(node: Node, web: Web, request: Request, security: AccountSecurity) -> Response:
    fields = await web.session_form(request, *STALE)
    security.check(request)
    scope = ALL if "all" in fields else TOPICS
    try:
        made = await make_key(node, request, fields.get("name", "").strip(), scope)
    except Refused as refusal:
        if refusal.code not in ("invalid_field", "conflict"):
            raise
        text = web.words(request)("api_keys_full" if refusal.code == "conflict" else "api_key_unnamed")
        return await security_page(node, web, request, text, 422)
    return private_page(web, request, "security_key.html", made=made)


@routes.add("POST", f"{PATH}/keys/<id:key_id>/remove", "Delete an API key")
async def remove_api_key(node: Node, web: Web, request: Request, key_id: int) -> Response:
    await web.session_form(request, *STALE)
    await delete_key(node, request, key_id)
    return saved(web)
