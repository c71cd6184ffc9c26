"""Checks captions: WebVTT files (https://www.w3.org/TR/webvtt1/); pure."""

import re
from typing import Final

BYTES_MAX: Final = 1 << 20  # a film of three hours has 200 KB
_TIME: Final = r"(?:\d{2,}:)?[0-5]\d:[0-5]\d\.\d{3}"
CUE: Final = re.compile(rf"^({_TIME})[ \t]+-->[ \t]+({_TIME})(?:[ \t].*)?$", re.MULTILINE)


class InvalidCaptions(ValueError):
    """The file is not WebVTT: the client's fault."""


def check(data: bytes) -> None:
    """Raises InvalidCaptions."""
    try:
        text = data.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        raise InvalidCaptions(f"byte {error.start} is not UTF-8; save the file as UTF-8") from None
    first = text.partition("\n")[0].rstrip("\r")
    if first != "WEBVTT" and not first.startswith(("WEBVTT ", "WEBVTT\t")):
        raise InvalidCaptions(f"the first line is {first[:40]!r}, not WEBVTT")
    if "\0" in text:
        raise InvalidCaptions("it contains a NUL character")
    if "-->" in text and not CUE.search(text.replace("\r\n", "\n").replace("\r", "\n")):
        raise InvalidCaptions("no line with times can be read, such as 00:01.000 --> 00:03.500")
