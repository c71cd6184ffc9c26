"""`heliograph story`: posts a photo or video that others see for 24 hours."""

import time
from pathlib import Path

import click
import msgspec

from cli.client.api_client import ApiClient, ShortUser, api_command
from cli.client.output import Failure, json_option, print_json, printable
from cli.client.resumable import UnfinishedUploads
from cli.user.posts import POLL_INTERVAL_S, PUBLISH_TIMEOUT_S, check_photo, upload_processed


class Story(msgspec.Struct, frozen=True):
    """The fields of the API's story that the command needs."""

    id: str
    user: ShortUser
    upload_status: str
    failure: str | None
    expires_at: str | None


@click.command("story")
@click.argument("photo", metavar="FILE", type=click.Path(path_type=Path))
@click.option("--caption", default="", help="A text over the picture.")
@click.option("--alt", default="", help="A description for people who cannot see the photo or video.")
@click.option("--close-friends", is_flag=True, help="Only your close friends see it, not all followers.")
@api_command
@json_option
def story(api: ApiClient, photo: Path, caption: str, alt: str, close_friends: bool, as_json: bool) -> None:
    """Post a story: your followers see the photo or video for 24 hours.

    Prints the link to your stories.
    """
    (medium,) = upload_processed(api, [check_photo(photo, alt)], "nothing was posted")
    audience = "close_friends" if close_friends else "followers"
    body = {"media_id": medium, "caption": caption, "audience": audience}
    created = api.call("POST", "/v1/stories", Story, json=body)
    UnfinishedUploads(api.home).forget([medium])
    until = time.monotonic() + PUBLISH_TIMEOUT_S
    while created.upload_status != "complete":
        if created.upload_status == "failed":
            api.call("DELETE", f"/v1/stories/{created.id}", type(None))
            raise Failure(f"{photo}: {created.failure}")
        if time.monotonic() > until:
            raise Failure("the story is still being processed; it appears by itself")
        time.sleep(POLL_INTERVAL_S)
        created = api.call("GET", f"/v1/stories/{created.id}", Story)
    if as_json:
        print_json(msgspec.to_builtins(created))
    else:
        click.echo(printable(f"{api.at}/@{created.user.username}/stories"))
