"""Captions of videos on the command line: `--captions de=file.srt`, or `--captions 2:de=file.srt` for the
second file of a post.

Files are read and converted before anything is uploaded, so that a mistake in them costs no time.
"""

import re
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from cli.client.api_client import ApiClient
from cli.client.output import Failure
from cli.client.text_files import show_guess
from node.features.video.caption_files import as_webvtt
from node.features.video.webvtt import BYTES_MAX, InvalidCaptions
from node.runtime.text_encodings import read_text

WRITTEN: Final = re.compile(r"(?:(\d{1,2}):)?([A-Za-z]{2,8}(?:-[A-Za-z0-9]{1,8})*)=(.*)", re.DOTALL)
# What players call the captions. They show the language's code for all others.
NAMES: Final = {
    "ar": "العربية", "ca": "Català", "cs": "Čeština", "da": "Dansk", "de": "Deutsch", "el": "Ελληνικά",
    "en": "English", "es": "Español", "et": "Eesti", "eu": "Euskara", "fa": "فارسی", "fi": "Suomi",
    "fr": "Français", "gl": "Galego", "he": "עברית", "hi": "हिन्दी", "hr": "Hrvatski", "hu": "Magyar",
    "id": "Indonesia", "it": "Italiano", "ja": "日本語", "ko": "한국어", "lt": "Lietuvių", "lv": "Latviešu",
    "nb": "Norsk bokmål", "nl": "Nederlands", "pl": "Polski", "pt": "Português", "ro": "Română",
    "ru": "Русский", "sk": "Slovenčina", "sl": "Slovenščina", "sr": "Српски", "sv": "Svenska", "th": "ไทย",
    "tr": "Türkçe", "uk": "Українська", "ur": "اردو", "vi": "Tiếng Việt", "zh": "中文",
}  # fmt: skip


class CaptionOption(msgspec.Struct, frozen=True):
    """What was typed. Without a number, the post has only one video; without a file, captions are removed."""

    number: int | None
    language: str
    path: Path | None


class Captions(msgspec.Struct, frozen=True):
    """Captions for the video at `place` of a post, from 0; None removes those in this language."""

    place: int
    language: str
    data: bytes | None


class _Written(click.ParamType[CaptionOption]):
    name = "captions"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> CaptionOption:
        if (match := WRITTEN.fullmatch(value)) is None:
            self.fail(f"{value!r} is not LANGUAGE=FILE, such as de=holiday.srt", param, ctx)
        number, language, path = match.groups()
        return CaptionOption(int(number) if number else None, language, Path(path) if path else None)


def captions_option[F: Callable[..., Any]](help_text: str) -> Callable[[F], F]:
    return click.option(
        "--captions", "captions", multiple=True, metavar="LANGUAGE=FILE", type=_Written(), help=help_text
    )


def read_captions(given: Sequence[CaptionOption], videos: Sequence[bool]) -> list[Captions]:
    """Read the files. `videos` says of each medium of the post whether it is a video. Raises
    click.UsageError, and Failure for files that cannot be used."""
    return [Captions(_place(option, videos), option.language, _read(option)) for option in given]


def _place(option: CaptionOption, videos: Sequence[bool]) -> int:
    if option.number is None:
        if sum(videos) == 1:
            return videos.index(True)
        count = f"{sum(videos)} videos; say which one gets the captions: 2:{option.language}=…"
        raise click.UsageError(f"--captions: the post has {count if any(videos) else 'no video'}")
    if not 1 <= option.number <= len(videos) or not videos[option.number - 1]:
        raise click.UsageError(f"--captions: number {option.number} of the post is no video")
    return option.number - 1


def _read(option: CaptionOption) -> bytes | None:
    if option.path is None:
        return None
    try:
        with option.path.open("rb") as file:
            data = file.read(BYTES_MAX + 1)
        if len(data) > BYTES_MAX:
            raise Failure(f"{option.path} is larger than {BYTES_MAX >> 20} MiB, the limit for captions")
        captions = as_webvtt(data, option.language)
        show_guess(option.path, read_text(data, option.language))
        return captions
    except OSError as error:
        raise Failure(f"{option.path}: {error.strerror}") from None
    except InvalidCaptions as error:
        raise Failure(f"{option.path} has no captions that can be used: {error}") from None


def send_captions(api: ApiClient, medium: str, captions: Captions) -> None:
    """Add captions to a processed video, or remove them. Raises Failure."""
    path = f"/v1/media/{medium}/captions/{captions.language}"
    if captions.data is None:
        api.call("DELETE", path, type(None))
        return
    label = NAMES.get(captions.language.partition("-")[0].lower(), "")
    headers = {"Content-Type": "text/vtt"}
    api.call("PUT", path, type(None), params={"label": label}, content=captions.data, headers=headers)
