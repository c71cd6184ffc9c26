"""Takes name, text and picture of a profile over from an archive, as far as the account has none."""

from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from cluster.partition.commands import Refused
from node.blobs.receiver import TooLarge, UploadReceiver
from node.features.accounts.actions import update_profile
from node.features.accounts.commands import AVATAR_KEPT
from node.features.imports.api import require_fetching
from node.features.imports.commands import ImportPicture
from node.features.imports.files_api import URL_MAX, NewFile, Token, check_level, imported_file, store_file
from node.features.media.actions import wait_for_variants
from node.http.problems import Body, refusal
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.guarded_client import RequestFailed, UrlNotAllowed
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import validation
from node.social.feature_levels import Level
from node.social.keys import UserKey
from node.social.records import USERS
from storage.ids import partition_of

PICTURE_TIMEOUT_S: Final = 30.0  # to fetch and to process it; the client waits
NAME_MAX: Final = 1000  # characters that clients may send; the rest of a longer text is cut
Field = Literal["display_name", "bio", "picture"]

routes = Routes("imports")


class ImportedProfile(Body, frozen=True):
    display_name: Annotated[str, Meta(max_length=NAME_MAX)] = ""
    bio: Annotated[str, Meta(max_length=100 * NAME_MAX)] = ""
    picture: Token | None = None  # an uploaded file
    picture_url: Annotated[str, Meta(max_length=URL_MAX)] | None = None  # or an address that the node fetches


class ImportedFields(msgspec.Struct, frozen=True):
    taken: tuple[Field, ...]
    kept: tuple[Field, ...]  # the account has its own
    failed: str | None = None  # why the picture was not taken over


@routes.add(
    "POST", "/v1/imports/profile", "Take over name, text and picture of a profile, if the account has none",
    body=ImportedProfile, answers={200: ImportedFields}, limit="uploads",
    problems=("text_not_allowed", "new_account_limit"), idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def import_profile(node: Node, caller: Caller, viewer: int, body: ImportedProfile) -> Response:
    with node.database.read() as rows:
        user = USERS.get(rows, UserKey(viewer))
    if user is None:
        raise Problem("not_found")
    given: dict[Field, bool] = {
        "display_name": bool(body.display_name.strip()),
        "bio": bool(body.bio.strip()),
        "picture": bool(body.picture or body.picture_url),
    }
    own: dict[Field, bool] = {
        "display_name": bool(user.display_name), "bio": bool(user.bio), "picture": user.avatar is not None,
    }  # fmt: skip
    wanted = [name for name, is_given in given.items() if is_given and not own[name]]
    failed = None
    picture: str | None = None
    if "picture" in wanted:
        try:
            picture = await _picture(node, viewer, body)
        except (Problem, Refused, TooLarge, UrlNotAllowed, RequestFailed) as error:
            problem = refusal(error.code, error.detail) if isinstance(error, Refused) else error
            failed = str(problem)
            wanted.remove("picture")
    if wanted:
        name = " ".join(body.display_name.split())[: validation.DISPLAY_NAME_MAX]
        await update_profile(
            caller,
            display_name=name if "display_name" in wanted else None,
            bio=body.bio.strip()[: validation.BIO_MAX] if "bio" in wanted else None,
            avatar=int(picture) if picture else AVATAR_KEPT,
        )
    kept = tuple(name for name, is_given in given.items() if is_given and own[name])
    return render(ImportedFields(tuple(wanted), kept, failed))


async def _picture(node: Node, viewer: int, body: ImportedProfile) -> str:
    """The id of the medium with the picture, which is processed. Raises Problem, Refused, TooLarge,
    UrlNotAllowed, RequestFailed."""
    check_level(node, Level.CONVERSATIONS)
    token = body.picture
    if token is None:
        require_fetching(node)
        most = node.settings.media.photo_bytes_max
        async with node.guarded_client.download(
            body.picture_url or "", bytes_max=most, timeout_s=PICTURE_TIMEOUT_S
        ) as reply:
            if reply.status != 200:
                raise RequestFailed(f"status {reply.status}")
            token = (await store_file(node, viewer, reply.chunks)).file
    file = imported_file(node, viewer, NewFile(file=token))
    command = node.get(UploadReceiver).quota.limited(viewer, ImportPicture(viewer, file))
    done = await node.database.do(partition_of(viewer), command, int)
    await wait_for_variants(node, done.result, PICTURE_TIMEOUT_S)
    return str(done.result)
