"""Parts that the routes of imports share."""

from typing import Final

from node.http.bodies import LargeBody

ALBUM_BODY: Final = LargeBody(5 << 20, "send fewer items")  # a full album, with the longest names of files
