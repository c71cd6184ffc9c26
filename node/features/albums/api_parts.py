"""The paths, types and responses that the routes of albums share."""

from typing import Annotated, Final

from msgspec import Meta

from node.features.albums.views import view_album
from node.http.request import Response, render
from node.runtime.caller import Caller

ALBUMS: Final = "/v1/albums"
ALBUM: Final = f"{ALBUMS}/<id:album_id>"
PHOTO: Final = f"{ALBUM}/photos/<id:media_id>"
CONTRIBUTOR: Final = f"{ALBUM}/contributors/<id:user_id>"
OWN: Final = ("not_found", "forbidden")

IdText = Annotated[str, Meta(max_length=20)]


def render_album(caller: Caller, album_id: int, status: int = 200) -> Response:
    with caller.node.database.read() as rows:
        return render(view_album(caller.node, rows, album_id, caller.user), status)
