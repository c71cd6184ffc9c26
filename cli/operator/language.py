"""`heliograph language …`: converts a language to and from a PO file. It needs no running node."""

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import click

from cli.client.output import FAILED, USAGE, fail, json_option, note, print_json
from cli.operator.config import loaded, settings_options
from cli.operator.po_entries import parse_po
from cli.operator.po_files import from_po, to_po
from node.web import translations
from node.web.i18n import translated_texts
from node.web.locales import BadLanguage, language_tag, plural_counts, traits_of
from node.web.translations import BadText, Text, forms_of
from storage import presence
from storage.directory import write_durably

MISSING_NAMED_MAX: Final = 30  # a new language lacks thousands; --json has all
SETTING: Final = "web.languages_folder"

folder_option = click.option(
    "--folder",
    type=click.Path(file_okay=False, path_type=Path),
    help=f"The folder with your languages. Default: the setting {SETTING}.",
)


@click.group()
def language() -> None:
    """Translate the web app, or change its texts, in Poedit or Weblate."""


@language.command("export")
@click.argument("code")
@click.argument("po_file", required=False, type=click.Path(dir_okay=False, path_type=Path))
@folder_option
@settings_options
@json_option
def export_language(
    code: str,
    po_file: Path | None,
    folder: Path | None,
    file: Path | None,
    flags: tuple[str, ...],
    as_json: bool,
) -> None:
    """Write a language, such as fr or pt-BR, to a new PO_FILE (default: CODE.po).

    The file has all English texts, and the translations that exist. Missing and broken ones are named.
    """
    tag = _tag(code)
    po_file, folder = po_file or Path(f"{tag}.po"), folder or _configured_folder(file, flags)
    if presence.exists(po_file):
        fail(f"{po_file} exists and may contain somebody's work; move it away, or name another file")
    entries = _own_file(folder, tag)[1] if folder else {}
    faults = translations.check_entries(tag, entries).faults
    texts = _current_texts(folder, tag)
    drafts: dict[str, Text] = {}
    for key in faults:
        with suppress(BadText):  # It is no text, and the fault says so.
            drafts[key] = forms_of(entries[key])
    with _naming(po_file):
        po_file.write_bytes(to_po(tag, texts | drafts, faults))
    _report(tag, po_file, texts, faults, as_json=as_json)


@language.command("import")
@click.argument("po_file", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option("--language", "code", help="Its code, such as pt-BR. Default: the one that the file names.")
@folder_option
@settings_options
@json_option
def import_language(
    po_file: Path,
    code: str | None,
    folder: Path | None,
    file: Path | None,
    flags: tuple[str, ...],
    as_json: bool,
) -> None:
    """Save the translations of a PO file in the folder of languages.

    Empty and broken entries are named and change nothing. With broken ones, the rest is saved, and the exit
    code is 1.
    """
    folder = folder or _configured_folder(file, flags)
    if folder is None:
        fail(f"name the folder for languages with --folder, or with the setting {SETTING}", USAGE)
    with _naming(po_file):
        po = parse_po(translations.read_bounded(po_file))
        if not any(entry.context in translations.originals() for entry in po.entries):
            raise BadLanguage("the file has no text of Heliograph; begin with `heliograph language export`")
        tag = _tag(code or po.header.get("language") or po_file.stem, "; name it with --language")
        imported = from_po(tag, po)
    path, entries = _own_file(folder, tag)
    current = _current_texts(folder, tag)
    # Unchanged texts are not copied, so that those of later versions apply.
    for key, text in imported.texts.items():
        is_changed = _shown_forms(tag, text) != _shown_forms(tag, current.get(key, ""))
        if is_changed and key in entries:
            note(f"{key}: replaces {entries[key]!r}")
        if is_changed or key in entries:
            entries[key] = text
    content = json.dumps(entries, ensure_ascii=False, indent=2) + "\n"
    with _naming(path):
        if not presence.exists(folder):
            folder.mkdir(parents=True)
            folder.chmod(0o755)  # The node may run as another user.
        write_durably(path, content.encode(errors="backslashreplace"), mode=0o644)
    _report(tag, path, current | imported.texts, imported.faults, as_json=as_json)
    if po.obsolete_count:
        note(f"Obsolete entries (#~) are not imported: {po.obsolete_count}.")
    if (general := tag.partition("-")[0]) != tag and general in translations.shipped().languages:
        note(f"Readers in other regions keep the included texts. To change theirs, add --language {general}.")
    note(f"To use it, restart each node with {SETTING}={folder.absolute()}")
    if rejected := imported.faults.keys() - imported.texts.keys():
        fail(f"entries that were left out: {len(rejected)}; correct them, and import the file again", FAILED)


@contextmanager
def _naming(path: Path) -> Iterator[None]:
    """Turn the errors of a file into one line that names it."""
    try:
        yield
    except BadLanguage as error:
        fail(f"{path}: {error}")
    except OSError as error:
        fail(f"{path}: {error.strerror}")


def _tag(code: str, advice: str = "") -> str:
    try:
        return language_tag(code)
    except BadLanguage as error:
        fail(f"{error}{advice}", USAGE)


def _configured_folder(file: Path | None, flags: tuple[str, ...]) -> Path | None:
    folder = loaded(file, flags).web.languages_folder
    return Path(folder) if folder else None


def _own_file(folder: Path, tag: str) -> tuple[Path, dict[str, object]]:
    """Return the operator's file for a language, however its name is spelled, and the unchecked texts."""
    with _naming(folder):
        paths = translations.language_files(folder) if presence.exists(folder) else []
    for path in reversed(paths):  # Of two spellings, the later one wins in a node.
        with suppress(BadLanguage):
            if language_tag(path.stem) == tag:
                with _naming(path):
                    return path, translations.read_entries(path)
    return folder / f"{tag}.json", {}


def _current_texts(folder: Path | None, tag: str) -> dict[str, Text]:
    own = translations.read_folder(folder) if folder else translations.Translations()
    return translated_texts(tag, translations.shipped(), own)


def _shown_forms(tag: str, text: Text) -> list[str]:
    return [text if isinstance(text, str) else text.get(form, text["other"]) for form in plural_counts(tag)]


def _report(
    tag: str, path: Path, texts: Mapping[str, Text], faults: Mapping[str, str], *, as_json: bool
) -> None:
    keys = [key for key, original in translations.originals().items() if original]
    translated = sum(key in texts for key in keys)
    missing = [key for key in keys if key not in texts and key not in faults]
    if as_json:
        counts = {"total": len(keys), "translated": translated}
        print_json({"language": tag, "file": str(path), **counts, "missing": missing, "broken": faults})
        return
    note(f"Wrote {path}: {traits_of(tag).name} has {translated} of {len(keys)} texts.")
    if missing:
        rest = ", … (--json names all)" if len(missing) > MISSING_NAMED_MAX else ""
        note(f"{len(missing)} missing, and shown in English: {', '.join(missing[:MISSING_NAMED_MAX])}{rest}")
    for key, fault in faults.items():
        note(f"{key}: {fault}")
