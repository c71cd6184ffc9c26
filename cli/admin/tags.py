"""`heliograph moderation tags`: what moderators decided about hashtags."""

from typing import Final

import click

from cli.client.admin_client import Target, admin, target_options
from cli.client.output import json_option, note, print_json, print_table

TAGS: Final = "/v1/admin/tags"
RULES: Final = ("quiet", "sensitive", "banned")


@click.group()
def tags() -> None:
    """Keep hashtags out of trends, mark them as sensitive, or ban them."""


@tags.command("list")
@target_options
@json_option
def list_tags(target: Target, as_json: bool) -> None:
    """List the hashtags that have a rule."""
    with admin(target) as client:
        rules = client.get(TAGS, dict)["rules"]
    if as_json:
        print_json(rules)
        return
    rows = [(f"#{rule['tag']}", rule["rule"], rule["at"][:10]) for rule in rules]
    print_table(("hashtag", "rule", "since"), rows, empty="no hashtag has a rule")


@tags.command("set")
@click.argument("rule", type=click.Choice(RULES))
@click.argument("names", metavar="HASHTAG…", nargs=-1, required=True)
@target_options
def set_rule(target: Target, rule: str, names: tuple[str, ...]) -> None:
    """Set the rule of hashtags.

    quiet: they are in no trends. sensitive: their pictures are covered, too. banned: nobody can find them.
    """
    _change(target, names, rule)
    note(f"{rule}: {', '.join(names)}")


@tags.command("clear")
@click.argument("names", metavar="HASHTAG…", nargs=-1, required=True)
@target_options
def clear_rule(target: Target, names: tuple[str, ...]) -> None:
    """Remove the rule of hashtags."""
    _change(target, names, None)
    note(f"without a rule: {', '.join(names)}")


def _change(target: Target, names: tuple[str, ...], rule: str | None) -> None:
    with admin(target) as client:
        for name in names:
            client.post(TAGS, type(None), {"tag": name, "rule": rule})
