"""The pages of webhooks, for people who do not use the command line. They work without scripts."""

from typing import Final

import msgspec

from cluster.partition.commands import Refused
from node.features.topics.state.rows import NETWORK
from node.features.webhooks import actions
from node.features.webhooks.views import (
    NewWebhook,
    WebhookTest,
    own_webhooks,
    view_test,
    webhook_with_attempts,
    webhook_with_secret,
)
from node.http.idempotency import WITHDRAWAL_HEADER
from node.http.problems import of_validation
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.mistakes import Mistake, mistake_of
from node.web.shell import Web, private_page

PAGE: Final = "/settings/webhooks"
STALE: Final = (PAGE, "webhooks")  # where a stale form leads
STATES: Final = {  # why a webhook is paused → its text
    None: "webhook_active",
    "owner": "webhook_paused",
    "failing": "webhook_paused_failing",
    "gone": "webhook_paused_gone",
}
OUTCOMES: Final = {"delivered": "webhook_delivered", "retry": "webhook_retry", "given_up": "webhook_given_up"}

routes = Routes(WEB)


@routes.add("GET", PAGE, "Your webhooks")
def webhooks_page(node: Node, web: Web, request: Request) -> Response:
    return _list(node, web, request, {})


def _list(
    node: Node, web: Web, request: Request, fields: dict[str, str], error: Mistake | None = None
) -> Response:
    with node.database.read() as rows:
        webhooks = own_webhooks(rows, request.viewer)
    return web.page(
        request, "webhooks.html", 422 if error else 200, found=webhooks, fields=fields, error=error,
        states=STATES, topic=NETWORK,
    )  # fmt: skip


@routes.add("POST", PAGE, "Make a webhook")
async def make_webhook(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    fields, t = await web.session_form(request, *STALE, once=caller), web.words(request)
    values = {
        "url": fields.get("url", "").strip(),
        "topic": fields.get("topic", "").strip() or NETWORK,
        "types": [name.strip() for name in fields.get("types", "").split(",") if name.strip()],
    }
    try:
        new = msgspec.convert(values, NewWebhook)
        hook = await actions.create_webhook(caller, new.url, new.topic, types=new.types)
    except (msgspec.ValidationError, Problem, Refused) as error:
        refusal = of_validation(error) if isinstance(error, msgspec.ValidationError) else error
        field = "topic" if refusal.code == "not_found" else ""
        keys = {"conflict": "webhooks_full", "not_found": "webhook_no_topic"}
        return _list(node, web, request, fields, mistake_of(t, refusal, fields, field, **keys))
    created = webhook_with_secret(node, request.viewer, hook)
    response = private_page(web, request, "webhook_secret.html", made=created)
    return response.add(WITHDRAWAL_HEADER, f"{PAGE}/{created.id}?do=delete")


@routes.add("GET", f"{PAGE}/<id:webhook_id>", "A webhook with the latest attempts")
def webhook_page(node: Node, web: Web, request: Request, webhook_id: int) -> Response:
    return _details(node, web, request, webhook_id)


def _details(
    node: Node, web: Web, request: Request, hook: int, tested: WebhookTest | None = None
) -> Response:
    """Raises Problem not_found."""
    with node.database.read() as rows:
        webhook = webhook_with_attempts(rows, request.viewer, hook)
    return web.page(request, "webhook.html", one=webhook, tested=tested, states=STATES, outcomes=OUTCOMES)


@routes.add("POST", f"{PAGE}/<id:webhook_id>", "Test, pause, resume or delete a webhook")
async def use_webhook(node: Node, web: Web, request: Request, caller: Caller, webhook_id: int) -> Response:
    fields = await web.session_form(request, *STALE)
    match fields.get("do"):
        case "test":
            tested = view_test(await actions.send_test(caller, webhook_id))
            return _details(node, web, request, webhook_id, tested)
        case "pause" | "resume" as what:
            await actions.change_webhook(caller, webhook_id, paused=what == "pause")
        case "delete":
            await actions.delete_webhook(caller, webhook_id)
            return web.redirect(PAGE)
    return web.redirect(f"{PAGE}/{webhook_id}")
