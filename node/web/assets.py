"""The files that pages load: styles, scripts, icons and texts, read once and kept compressed.

Their path contains a hash of all files. So the content of an address never changes and can be cached forever,
scripts can import each other by relative names, and a page never mixes scripts of two versions.

Those of a feature are in its folder `static`. All folders are served as one, so names are unique among them,
and a feature's script imports a shared one as `./dom.js`.
"""

import gzip
import re
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Final

import msgspec
from blake3 import blake3

from node.web.i18n import Catalogue
from node.web.translations import Text, originals

FOLDER: Final = Path(__file__).parent / "static"
FOLDERS: Final = (FOLDER, *sorted(FOLDER.parents[1].glob("*/*/static")))
PREFIX: Final = "/assets/"
HASH_CHARACTERS: Final = 16  # 64 bits are enough to tell versions apart
GZIP_LEVEL: Final = 9  # once, at the first request: a few milliseconds
TYPES: Final = {
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml",
    ".png": "image/png",
}
COMPRESSED: Final = (".css", ".js", ".svg")
WORDS: Final = b'import { learn } from "../words.js"; learn(%s);'  # the module of a language
# Texts that only some pages load: those about the cluster, about archives, with videos, of explore, for
# messages, of stories, about notifications on devices, of events, of live matches, of the composer, of
# albums, of contests, of the uploader, of the library, and of forms. Their keys begin with these words.
PARTS: Final = (
    *("cluster", "archives", "video", "explore", "found", "messages", "push", "story", "booking", "live"),
    "compose",
    "albums",
    "contests",
    "uploader",
    "library",
    "form",
)
# Texts that these scripts and their imports do not use are in the part "form", which all other pages load.
FEED_SCRIPTS: Final = ("app.js", "why_here.js", "trash_notice.js")
IMPORTED: Final = re.compile(r'"\./(\w+\.js)"')
QUOTED: Final = re.compile(r"""["'](\w+)["']""")  # in scripts: among others, all keys of texts
PUT_TOGETHER: Final = re.compile(r"`(\w+_)\$\{")  # beginnings of keys that scripts put together
# Indentation, and comments that begin a line, are not sent: they would add 6 KB before the first photo.
# Invariant: no string in these files has more than one line.
COMMENT: Final = re.compile(rb"^ *(?://[^\n]*|/\*.*?\*/)|^ +", re.MULTILINE | re.DOTALL)


class Asset(msgspec.Struct, frozen=True):
    content_type: str
    plain: bytes
    packed: bytes | None  # with gzip; None for formats that are compressed already


class Assets:
    """Every asset by its name, as `style.css` or `icons/icon-192.png`. Raises OSError, and ValueError if
    two folders have the same name for a file."""

    def __init__(self, catalogue: Catalogue, folders: Iterable[Path] = FOLDERS) -> None:
        files = _read_files(folders)
        scripts = {name: data.decode() for name, data in files.items() if name.endswith(".js")}
        for ending, keys in _keys_by_module(scripts).items():
            for language, words in catalogue.languages.items():
                texts = {key: words.texts[key] for key in keys}
                files[f"words/{language}{ending}.js"] = WORDS % msgspec.json.encode(texts)
        hasher = blake3()
        for name in sorted(files):
            hasher.update(name.encode() + b"\0" + len(files[name]).to_bytes(8, "big") + files[name])
        self.version = hasher.hexdigest()[:HASH_CHARACTERS]
        self._files = files
        self._assets: dict[str, Asset] = {}  # those that were requested

    def url(self, name: str) -> str:
        """Raises KeyError for an unknown asset."""
        self._files[name]
        return f"{PREFIX}{self.version}/{name}"

    def find(self, name: str) -> Asset | None:
        return self[name] if name in self._files else None

    def names(self) -> list[str]:
        return sorted(self._files)

    def __getitem__(self, name: str) -> Asset:
        if name not in self._assets:
            self._assets[name] = _asset(name, self._files[name])
        return self._assets[name]

    def service_worker(self, href: Callable[[str], str]) -> Asset:
        """Return the service worker, with the addresses of the files that it may keep for offline use."""
        worker = self["sw.js"]
        shell = [href(self.url(name)) for name in self.names() if name.endswith((".css", ".js"))]
        constants = {"VERSION": self.version, "SHELL": shell}
        head = b"".join(
            b"const %s = %s;\n" % (name.encode(), msgspec.json.encode(value))
            for name, value in constants.items()
        )
        return Asset(worker.content_type, head + worker.plain, None)


def texts_of(scripts: str, texts: Mapping[str, Text]) -> dict[str, Text]:
    """Return the texts that the scripts use: more than half are only for templates."""
    quoted, beginnings = set(QUOTED.findall(scripts)), tuple(PUT_TOGETHER.findall(scripts))
    return {key: text for key, text in texts.items() if key in quoted or key.startswith(beginnings)}


def _keys_by_module(scripts: Mapping[str, str]) -> dict[str, list[str]]:
    """Return the keys in each module of a language, by the ending of its name."""
    parts = {f"-{part}": [key for key in originals() if key.startswith(f"{part}_")] for part in PARTS}
    in_parts = {key for keys in parts.values() for key in keys}
    of_feed = list(FEED_SCRIPTS)
    for name in of_feed:  # It grows by the modules that these import.
        of_feed += set(IMPORTED.findall(scripts.get(name, ""))) - set(of_feed)
    early = texts_of("".join(scripts.get(name, "") for name in of_feed), originals())
    others = [key for key in texts_of("".join(scripts.values()), originals()) if key not in in_parts]
    parts["-form"] += [key for key in others if key not in early]
    return {**parts, "": [key for key in others if key in early]}


def _read_files(folders: Iterable[Path]) -> dict[str, bytes]:
    files: dict[str, bytes] = {}
    for folder in folders:
        for path in sorted(path for path in folder.rglob("*") if path.suffix in TYPES):
            name = path.relative_to(folder).as_posix()
            if name in files:
                raise ValueError(f"{path}: another folder has a file with this name; rename one of them")
            files[name] = path.read_bytes()
    return files


def _asset(name: str, data: bytes) -> Asset:
    ending = "." + name.rpartition(".")[2]
    if ending in (".css", ".js"):
        data = COMMENT.sub(lambda match: b"\n" * match[0].count(b"\n"), data)  # errors name the same lines
    packed = gzip.compress(data, GZIP_LEVEL, mtime=0) if ending in COMPRESSED else None
    return Asset(TYPES[ending], data, packed)
