"""`heliograph account retire` and `reinstate`: for people who leave, and whose work stays."""

from typing import Final

import click

from cli.admin.account_export import account
from cli.admin.accounts import PATH
from cli.client.admin_client import Target, admin, target_options
from cli.client.confirmation import confirm
from cli.client.output import json_option, note, print_json

AT_ONCE_MAX: Final = 1000  # the API's limit

usernames_argument = click.argument("usernames", nargs=-1, required=True, metavar="USERNAME...")


@account.command("retire")
@usernames_argument
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@target_options
@json_option
def retire(target: Target, usernames: tuple[str, ...], yes: bool, as_json: bool) -> None:
    """End the access of people who have left. With --json: {accounts}.

    Their sign-ins, apps, guest links and scheduled posts stop. Their posts, albums and results stay visible.
    Only `reinstate` undoes it. The last admin cannot be retired.
    """
    if len(usernames) > AT_ONCE_MAX:
        raise click.UsageError(f"give at most {AT_ONCE_MAX} usernames")
    with admin(target) as client:
        user_ids = [client.account_named(username)["id"] for username in usernames]
        leavers = client.post(f"{PATH}/retire", dict, {"user_ids": user_ids, "preview": True})["accounts"]
        for leaver in leavers:
            effect = "retired already" if leaver["retired"] else links_stop(leaver["guest_links"])
            note(f"{leaver['username']}: {effect}")
        if count := sum(not leaver["retired"] for leaver in leavers):
            confirm(f"Retire {counted(count, 'account')}? Posts, albums and results stay visible.", yes)
        accounts = [client.post(f"{PATH}/{leaver['id']}/retire", dict) for leaver in leavers]
    if as_json:
        print_json({"accounts": accounts})
    else:
        note(f"retired: {counted(count, 'account')}")


@account.command("reinstate")
@usernames_argument
@target_options
@json_option
def reinstate(target: Target, usernames: tuple[str, ...], as_json: bool) -> None:
    """Give retired accounts their access and guest links back. With --json: {accounts}.

    Scheduled posts whose time has passed stay drafts.
    """
    with admin(target) as client:
        before = [client.account_named(username) for username in usernames]
        accounts = [client.post(f"{PATH}/{user['id']}/reinstate", dict) for user in before]
    if as_json:
        print_json({"accounts": accounts})
        return
    for user in before:
        note(f"{user['username']} {'is reinstated' if user['retired'] else 'was not retired'}")


def counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def links_stop(count: int) -> str:
    return f"{counted(count, 'guest link')} will stop working"


__all__ = ["account", "counted", "links_stop"]
