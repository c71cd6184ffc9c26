"""`heliograph webhook`: sends what happens to an address of yours."""

from typing import Any, Final

import click

from cli.client.api_client import ApiClient, api_command
from cli.client.output import (
    FAILED,
    Failure,
    json_option,
    note,
    print_fields,
    print_json,
    print_result,
    print_table,
)

PATH: Final = "/v1/webhooks"


@click.group()
def webhook() -> None:
    """Send the records of a topic to an https:// address, signed and with retries.

    docs/developers/webhooks.md describes the messages and shows a receiver.
    """


@webhook.command("create")
@click.argument("address", metavar="ADDRESS")
@click.option("--topic", default="network", show_default=True, help="The topic.")
@click.option("--type", "types", multiple=True, help="Only records of this type, such as liked; repeatable.")
@click.option("--key", "keys", multiple=True, help="Only records with this key; repeatable.")
@click.option("--description", default="", help="A note for yourself.")
@click.option("--from-start", is_flag=True, help="Also send the records that the topic has already.")
@api_command
@json_option
def create(
    api: ApiClient,
    address: str,
    topic: str,
    types: tuple[str, ...],
    keys: tuple[str, ...],
    description: str,
    from_start: bool,
    as_json: bool,
) -> None:
    """Make a webhook, and print its secret.

    The receiver checks signatures with it. It is shown only now.
    """
    body = {
        "url": address,
        "topic": topic,
        "types": types,
        "keys": keys,
        "description": description,
        "from_start": from_start,
    }
    created: dict[str, Any] = api.call("POST", PATH, dict, json=body)
    if as_json:
        print_json(created)
    else:
        note(f"webhook {created['id']} sends {topic} to {address}; it signs with this secret:")
        click.echo(created["secret"])


@webhook.command("list")
@api_command
@json_option
def list_webhooks(api: ApiClient, as_json: bool) -> None:
    """List your webhooks."""
    webhooks = api.call("GET", PATH, dict)["webhooks"]
    if as_json:
        print_json(webhooks)
        return
    rows = [
        (hook["id"], hook["topic"], hook["url"], _state(hook), hook["delivered_count"]) for hook in webhooks
    ]
    print_table(("id", "topic", "address", "state", "delivered"), rows, empty="you have no webhooks")


def _state(webhook: dict[str, Any]) -> str:
    if webhook["paused"]:
        return "paused" if webhook["paused_by"] == "owner" else f"paused: {webhook['paused_by']}"
    return f"failing since {webhook['failing_since'][:16]}" if webhook["failing_since"] else "active"


@webhook.command("show")
@click.argument("webhook_id", metavar="ID")
@api_command
@json_option
def show(api: ApiClient, webhook_id: str, as_json: bool) -> None:
    """Show a webhook with the latest attempts."""
    details: dict[str, Any] = api.call("GET", f"{PATH}/{webhook_id}", dict)
    if as_json:
        print_json(details)
        return
    attempts = details.pop("attempts")
    details |= {name: ", ".join(details[name]) or "all" for name in ("types", "keys")}
    print_fields(
        {name.replace("_", " "): value for name, value in details.items() if value not in (None, "")}
    )
    rows = [
        (
            attempt["at"][:19],
            attempt["type"],
            attempt["outcome"],
            attempt["reason"] or "-",
            f"{attempt['took_ms']} ms",
        )
        for attempt in attempts
    ]
    print_table(("at", "type", "outcome", "why", "took"), rows, empty="nothing was sent yet")


@webhook.command("test")
@click.argument("webhook_id", metavar="ID")
@api_command
@json_option
def test(api: ApiClient, webhook_id: str, as_json: bool) -> None:
    """Send a test message now. Exits with 1 if the receiver does not accept it."""
    outcome: dict[str, Any] = api.call("PUT", f"{PATH}/{webhook_id}/test", dict)
    if not outcome["delivered"] and not as_json:
        raise Failure(f"the receiver did not accept the message: {outcome['reason']}")
    print_result(outcome, f"delivered in {outcome['took_ms']} ms", as_json)
    if not outcome["delivered"]:
        raise SystemExit(FAILED)


@webhook.command("pause")
@click.argument("webhook_id", metavar="ID")
@api_command
def pause(api: ApiClient, webhook_id: str) -> None:
    """Pause a webhook. Records are kept, and sent once it is resumed."""
    api.call("PATCH", f"{PATH}/{webhook_id}", dict, json={"paused": True})
    note("paused")


@webhook.command("resume")
@click.argument("webhook_id", metavar="ID")
@api_command
def resume(api: ApiClient, webhook_id: str) -> None:
    """Continue a paused webhook where it stopped."""
    api.call("PATCH", f"{PATH}/{webhook_id}", dict, json={"paused": False})
    note("active again")


@webhook.command("delete")
@click.argument("webhook_id", metavar="ID")
@api_command
def delete(api: ApiClient, webhook_id: str) -> None:
    """Delete a webhook."""
    api.call("DELETE", f"{PATH}/{webhook_id}", type(None))
    note("deleted")
