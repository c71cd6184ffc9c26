"""The files and folders that the upload page and `heliograph album import` skip by their names."""

import re
from typing import Final

# Hidden files and folders, those of systems and cameras, folders of thumbnails, and sidecars. Some sidecars
# are small pictures or videos, so the content cannot decide. Scripts use this pattern, too.
IGNORED_NAMES: Final = re.compile(
    r"^\.|^(__MACOSX|\$RECYCLE\.BIN|RECYCLER|System Volume Information|lost\+found|Icon(\r|%0D)?)$"
    r"|^(@eaDir|@__thumb|@Recycle|@Recently-Snapshot|@SynoResource|#recycle|#snapshot|SYNO[A-Z]+_THUMB.*)$"
    r"|^(THMBNL|_?thumbnails|_?thumbs|CaptureOne|NKSC_PARAM|iPod Photo Cache)$"
    r"|\.(xmp|aae|thm|lrv|lrf|pp3|dop|arp|acr|on1|cos|cot|cop|cof|nksc|dr4|vrd|json|xml|srt|modd|moff"
    r"|db|ini|info|ctg|cpi|bdm|mpl|lrdata|lrprev|lrcat(-[a-z]+)?)$",
    re.IGNORECASE,
)
