"""Steps before handlers (`Route.before`) that fetch what members open of other servers.

Local accounts and posts cost one or two cached rows, and only if the site federates. Reader processes leave
the others to the main process.
"""

from node.http.callers import caller_of
from node.http.request import Request
from node.runtime.node import ForMainProcess, Node, ReadNode
from node.runtime.remote_lookup import RemoteLookup
from node.runtime.site_settings import OFF
from node.social.keys import PostKey, UserKey
from node.social.people import usernames
from node.social.records import POSTS, USERS
from node.social.visibility import is_remote


def may_fetch(node: ReadNode, request: Request) -> bool:
    return request.signed is not None and node.site.view().federation != OFF


async def open_user(node: ReadNode, request: Request) -> None:
    """For a path with `user_id`."""
    if may_fetch(node, request):
        await fill(node, request, user=request.parameters["user_id"])


async def open_post(node: ReadNode, request: Request) -> None:
    """For a path with `post_id`."""
    if may_fetch(node, request):
        await fill(node, request, post=request.parameters["post_id"])


async def open_named(node: ReadNode, request: Request) -> None:
    """For a path with `username`. The handler gets the account's own handle, which may have another
    domain."""
    name = request.parameters["username"]
    if "@" in name and (user := await resolve_handle(node, request, name)):
        with node.database.read() as rows:
            request.parameters = {**request.parameters, "username": usernames(rows, {user}).get(user, name)}
        await fill(node, request, user=user)


async def resolve_handle(node: ReadNode, request: Request, text: str) -> int:
    """Return the account with this handle, which is fetched if it is not known; 0 for other texts."""
    if "@" not in text.strip()[1:] or "/" in text or not may_fetch(node, request):
        return 0
    if not isinstance(node, Node):
        raise ForMainProcess
    return (await node.get(RemoteLookup).resolve(caller_of(node, request), text)).user


async def fill(node: ReadNode, request: Request, *, user: int = 0, post: int = 0) -> None:
    with node.database.read() as snapshot:
        rows = node.hot.over(snapshot)
        row = POSTS.get(rows, PostKey(post)) if post else None
        account = USERS.get(rows, UserKey(row.author if row else user))
    if account is None or not is_remote(account):
        return
    if not isinstance(node, Node):
        raise ForMainProcess
    await node.get(RemoteLookup).fill(caller_of(node, request), user=user, post=post)
