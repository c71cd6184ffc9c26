"""What pages with lists share: the cursor in their address, and the user whom it names."""


from node.http.pagination import ListCursors
from node.http.request import Request
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.social import people
from node.social.people import UserView
from storage.rows import Reader


def list_of[T](node: ReadNode, request: Request, name: str, kind: type[T]) -> tuple[ListCursors, T | None]:
    """Return the cursors of a list, and where this page begins: at the start, if the link is old or another
    user's."""
    cursors = ListCursors(node.cursors, name, request.viewer)
    try:
        return cursors, cursors.position(request.query.get("cursor"), kind)
    except Problem:
        return cursors, None


def user_named(node: ReadNode, rows: Reader, viewer: int, username: str) -> UserView:
    """Raises Problem not_found."""
    # Links in texts end before a full stop, but some older names end in one.
    user = node.find_user(rows, username) or node.find_user(rows, username + ".")
    views = people.user_views(rows, [user], viewer, node.avatar_url, lists=False) if user else []
    if not views:
        raise Problem("not_found")
    return views[0]
