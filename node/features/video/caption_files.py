"""Reads files with captions as people save them, and makes WebVTT of them; pure.

Many programs write SubRip (SRT), or WebVTT that browsers would misread, with any line ends and in any
encoding. Both are read alike. A line that would cost a caption is refused with its number. Comments are
removed, because everybody who sees the video can download its captions.
"""

import re
from contextlib import suppress
from html import escape, unescape
from typing import Final, NamedTuple

from node.features.video import webvtt
from node.features.video.webvtt import InvalidCaptions
from node.runtime.text_encodings import read_text
from node.runtime.text_input import NotText

HEADER: Final = "WEBVTT"
LINES_MAX: Final = 60_000  # a film of three hours has 12,000; each costs 4 µs
MARKUP_MAX: Final = 100_000  # tags and entities: one for each word of such a film is 30,000
TIME: Final = r"(?:(\d{1,3}):)?(\d{1,2}):(\d{1,2})(?:[,.](\d{1,3}))?"
# These patterns read files of users, so their time must not grow with the square of a line's length: what one
# of them repeats ends where the next match could begin.
TIMES: Final = re.compile(rf"\s*{TIME}\s*--?>\s*{TIME}(\s.*)?")
# Lines that were meant to have times. Only the first MISTYPED_MAX characters are looked at.
MISTYPED: Final = re.compile(
    r"\W*\w{1,3}[:;.]\w\w[:;.,][\w:;.,\s]*(?:[-–—=]+\s?(?:>|&gt;)|→)"
    r"|\W*\d+:\d\d[:\d]*[.,]\d{3}\W+\d+:\d\d|.*-->\s*\d+[:;.]\d\d|\s*\d+:\d\d:\d\d[.,]\d{3}\s*$"
    r"|\W*\d[\d\W]*-->\s*\d+[^\w\s]\d"
)
MISTYPED_MAX: Final = 80
NUMBER: Final = re.compile(r"[\s#]{0,9}\d{1,9}[\s.]{0,9}")
SETTINGS: Final = re.compile(r"(?:\s+[A-Za-z]+\d?:\S+)*")  # after the times, such as X1:40 or align:start
COMMENT: Final = re.compile(r"NOTE(?:[\s:]|$)")
DEFINITIONS: Final = ("STYLE", "REGION")  # blocks of WebVTT before its first caption
LINE_BREAK: Final = re.compile(r"</?br ?/?>|\\N", re.IGNORECASE)
EMPHASIS: Final = re.compile(r"[<{] ?(/?) ?(b|i|u|em|strong) ?[>}]", re.IGNORECASE)
EMPHASES: Final = {"em": "i", "strong": "b"}
TAG: Final = re.compile(r"&lt;(/?[biu])&gt;")  # those that WebVTT has, too
STYLE: Final = re.compile(
    r"</?(?:font|span|div|lang|ruby|rt|[pscv])(?:[\s.][^<>]*)?>|<\d+:[\d:.]+>", re.IGNORECASE
)
OVERRIDE: Final = re.compile(r"\{(?:\\|[ycfs]:)[^{}]*\}", re.IGNORECASE)  # of SubStation and MicroDVD
LESS_THAN: Final = re.compile(r"<(?!/?[A-Za-z][^<>]*>|\d+:[\d:.]+>)")  # browsers would hide what follows
# Drones write a file next to the video, with the place of each second as captions.
FLIGHT: Final = re.compile(
    r"\bGPS\s*[(:]\s*(?:[NSEW]\s*)?[-+]?\d{1,3}\s?[.,°]\s?\d|\blatitude\s*[:=]\s*[-+]?\d{1,3}[.,]\d",
    re.IGNORECASE,
)


class _Cue(NamedTuple):
    line: int  # of its times, from 1
    name: str
    times: re.Match[str]
    text: list[str]


def as_webvtt(data: bytes, language: str) -> bytes:
    """Return the captions of a WebVTT or SRT file in this language (BCP 47) as WebVTT. Raises
    InvalidCaptions."""
    try:
        text = read_text(data, language).text
    except NotText as error:
        raise InvalidCaptions(str(error)) from None
    if FLIGHT.search(text):
        raise InvalidCaptions("it has the places of a drone's flight; choose a file with captions")
    # Joined files have several byte-order marks, and those of MS-DOS end with Ctrl-Z.
    plain = text.replace("\ufeff", "").rstrip("\x1a").replace("\r\r\n", "\n").replace("\r\n", "\n")
    plain = plain.replace("\r", "\n")
    if not plain.strip():
        raise InvalidCaptions("the file is empty")
    if plain.count("\n") > LINES_MAX:
        raise InvalidCaptions(f"it has more than {LINES_MAX:,} lines")
    if sum(map(plain.count, "<{&")) > MARKUP_MAX:
        raise InvalidCaptions(f"it has more than {MARKUP_MAX:,} tags and entities")
    is_webvtt = plain.lstrip()[: len(HEADER)].upper() == HEADER
    definitions, cues = _read(plain.split("\n"), is_webvtt=is_webvtt)
    blocks = [block for cue in cues if (block := _block(cue, is_webvtt=is_webvtt))]
    if not cues and (not is_webvtt or "-->" in _without_comments(plain)):
        raise InvalidCaptions(
            f"no line with times can be read, such as 00:01.000 --> 00:03.500; the first line is "
            f"{plain.lstrip().splitlines()[0][:40]!r}. Save other formats as SRT or WebVTT"
        )
    if cues and not blocks:
        raise InvalidCaptions("no caption in it has a text and ends after its beginning")
    converted = "\n\n".join([HEADER, *definitions, *blocks]) + "\n"
    if converted.rstrip("\n") == text.replace("\r\n", "\n").rstrip("\n"):
        converted = text
    webvtt.check(converted.encode())
    return converted.encode()


def _without_comments(text: str) -> str:
    return "".join(line for line in text.split("\n") if not COMMENT.match(line))


def _read(lines: list[str], *, is_webvtt: bool) -> tuple[list[str], list[_Cue]]:
    """Return the styles and regions, and the captions. Times begin a caption wherever they are (WebVTT §6.1),
    and text after an empty line still belongs to it. Raises InvalidCaptions."""
    # Some conversions of line ends leave an empty line after each one.
    step = 1 if any(lines[1::2]) else 2
    lines = lines[::step]
    definitions: list[list[str]] = []
    cues: list[_Cue] = []
    block: list[str] = []  # where the next line goes
    is_first = True  # of a block
    name, next_number = "", ""
    is_after_comment = False  # which may have several paragraphs
    matches = [TIMES.fullmatch(line) for line in lines]
    for at, line in enumerate(lines):
        precedes_times = any(matches[at + 1 : at + 2])
        if times := matches[at]:
            rest = (times[9] or "").rstrip()
            is_text = not SETTINGS.fullmatch(rest) and not (is_webvtt and any(lines[at + 1 : at + 2]))
            block = [rest.strip()] if is_text else []
            cues.append(_Cue(step * at + 1, name, times, block))
            name, is_after_comment = "", False
        elif not line.strip():
            block = cues[-1].text if cues and not is_after_comment else []
        elif is_first and (COMMENT.match(line) or line.lstrip().upper().startswith(HEADER)):
            block, is_after_comment = [], is_webvtt
        elif MISTYPED.match(line[:MISTYPED_MAX]):
            raise _no_times(step * at + 1, line)
        elif NUMBER.fullmatch(line) and (
            (precedes_times and (is_first or next_number))
            or (is_first and any(matches[at + 2 : at + 3]) and not lines[at + 1].strip())
        ):
            name, next_number = line, str(int("".join(filter(str.isdecimal, line))) + 1)
        elif is_first and line.strip() == next_number and cues and cues[-1].text:
            if following := "".join(lines[at + 1 : at + 2]).strip():
                raise _no_times(step * (at + 1) + 1, following)
            next_number = str(int(next_number) + 1)
        elif is_first and precedes_times and (is_webvtt or not cues or cues[-1].text):
            name = line
        elif is_first and (is_webvtt or not cues) and line.strip() in DEFINITIONS:
            block = [line]
            definitions.append(block)
        else:
            block.append(line)
        is_first = not line.strip()
    return ["\n".join(lines) for lines in definitions], cues


def _no_times(number: int, line: str) -> InvalidCaptions:
    return InvalidCaptions(
        f"line {number}: {line[:MISTYPED_MAX]!r} are no times such as 00:00:01,000 --> 00:00:03,500; "
        "correct them"
    )


def _block(cue: _Cue, *, is_webvtt: bool) -> str:
    """Return a caption in WebVTT; empty if it would never be seen. Raises InvalidCaptions."""
    parts = cue.times.groups()
    begins, ends = _ms(parts[:4]), _ms(parts[4:8])
    if ends < begins and cue.text:
        raise InvalidCaptions(
            f"line {cue.line}: correct the times, so that the caption ends after its beginning"
        )
    whole = LINE_BREAK.sub("\n", OVERRIDE.sub("", EMPHASIS.sub(_emphasis, "\n".join(cue.text))))
    if is_webvtt:
        whole = LESS_THAN.sub("&lt;", whole.replace("-->", "--&gt;"))
    text = [line if is_webvtt else _line(line) for line in whole.split("\n")]
    text = [line for line in text if line.strip()]
    if not text or ends == begins:
        return ""
    times = f"{_time(begins)} --> {_time(ends)}"
    if not is_webvtt:
        return "\n".join([times, *text])
    times = cue.times[0] if webvtt.CUE.fullmatch(cue.times[0]) else times + (parts[8] or "")
    return "\n".join([*([cue.name] if cue.name and "-->" not in cue.name else []), times, *text])


def _emphasis(tag: re.Match[str]) -> str:
    name = tag[2].lower()
    return f"<{tag[1]}{EMPHASES.get(name, name)}>"


def _line(text: str) -> str:
    plain = STYLE.sub("", text.strip()).replace("\\h", "\xa0")
    with suppress(ValueError):  # the number of a character has thousands of digits
        plain = unescape(plain)
    return TAG.sub(r"<\1>", escape(plain, quote=False))


def _ms(parts: tuple[str | None, ...]) -> int:
    hours, minutes, seconds, fraction = parts
    whole = 3600 * int(hours or 0) + 60 * int(minutes or 0) + int(seconds or 0)
    return 1000 * whole + int((fraction or "").ljust(3, "0"))


def _time(ms: int) -> str:
    seconds, ms = divmod(ms, 1000)
    return f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}.{ms:03}"
