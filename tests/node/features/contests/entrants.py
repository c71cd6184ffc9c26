"""What the tests of entries share: a club with an open contest, and photos that name their creator."""

from io import BytesIO

import trio
from PIL import Image

from tests.node.features.contests.clubs import new_contest
from tests.node.node_fixture import POLL_S, SETTLED_TIMEOUT_S

CREATOR = "Quirinus Lightfoot"
ARTIST, ORIENTATION = 0x013B, 0x0112  # tags of EXIF


async def club(node, **terms):
    """Return an organiser, a member and the path of a contest."""
    host, ada = await node.sign_up("host"), await node.sign_up("ada")
    return host, ada, await new_contest(host, **terms)


async def uploads_of(user, **query):
    await user.node.settled()
    return (await user.call("GET", "/v1/album-uploads", params=query))["posts"]


async def entries_of(user, contest, **query):
    return (await user.call("GET", f"{contest}/entries", params=query))["entries"]


async def moderate(node, action, subject_id, kind="post"):
    body = {"actions": [action], "reason": "Rule 1", "kind": kind, "id": subject_id}
    (await node.admin.post("/v1/admin/decisions", json=body)).raise_for_status()
    await node.settled()


async def archive_file(ask, path="/v1/archives"):
    """Return the response with a new archive. `ask` sends a request."""
    path += f"/{(await ask('POST', path, json={})).json()['id']}"
    with trio.fail_after(SETTLED_TIMEOUT_S):
        while (await ask("GET", path)).json()["state"] == "waiting":
            await trio.sleep(POLL_S)
    return (await ask("GET", f"{path}/file")).raise_for_status()


def credited(colour="teal", size=(64, 48), orientation=1, **options):
    exif, file = Image.Exif(), BytesIO()
    exif.update({ARTIST: CREATOR, ORIENTATION: orientation})
    Image.new("RGB", size, colour).save(file, "JPEG", exif=exif, **options)
    return file.getvalue()
