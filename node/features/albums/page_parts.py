"""The paths of the pages of albums."""

from typing import Final

ALBUMS: Final = "/albums"
ALBUM: Final = f"{ALBUMS}/<id:album_id>"
