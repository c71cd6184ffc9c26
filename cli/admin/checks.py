"""`heliograph moderation hashes` and `… words`: lists of forbidden pictures and words."""

from pathlib import Path
from typing import Any, Final
from urllib.parse import urlencode

import click

from cli.admin.word_lists import ACTIONS, read_words
from cli.client.admin_client import AdminClient, Target, admin, target_options
from cli.client.output import Failure, json_option, note, print_json, print_table
from cli.client.text_files import read_file

HASHES: Final = "/v1/admin/hash-lists"
WORDS: Final = "/v1/admin/forbidden-words"
WORDS_PER_REQUEST: Final = 500
PROBLEMS_SHOWN: Final = 20


@click.group()
def hashes() -> None:
    """Manage lists of forbidden pictures."""


@hashes.command("import")
@click.argument("file", type=click.Path(path_type=Path))
@click.option("--name", help="The list's name. Default: the name of the file.")
@click.option("--category", default="illegal", show_default=True, help="The category of its findings.")
@click.option(
    "--type",
    "kind",
    type=click.Choice(("pdq", "sha256", "blake3")),
    help="The type of hashes with 64 digits, if the file does not name it.",
)
@target_options
@json_option
def import_hashes(
    target: Target, file: Path, name: str | None, category: str, kind: str | None, as_json: bool
) -> None:
    """Import a list of PDQ, SHA-256, SHA-1, MD5 or BLAKE3 hashes.

    The file has one hash per line, or is CSV, JSON or XML as organisations hand it out. New photos and videos
    are compared with it from then on.
    """
    query = urlencode({"name": name or file.stem, "category": category, "type": kind or ""})
    with admin(target) as client:
        imported: dict[str, Any] = client.send(
            "POST", f"{HASHES}?{query}", dict, _read(file), "application/octet-stream"
        )
    if as_json:
        print_json(imported)
    else:
        for problem in imported["problems"][:PROBLEMS_SHOWN]:
            note(f"{file}:{problem['line']}: {problem['reason']}")
        if imported["wrong"] > PROBLEMS_SHOWN:
            note(f"… {imported['wrong']} lines could not be used")
        if imported["withdrawn"]:
            note(f"{imported['withdrawn']} withdrawn entries were left out")
    if imported["list"] is None:
        raise Failure(f"{file} has no usable hash")
    if not as_json:
        note(f"list {imported['list']['id']}: {_counts(imported['list'])}")


@hashes.command("list")
@target_options
@json_option
def list_hashes(target: Target, as_json: bool) -> None:
    """Show the lists of forbidden pictures."""
    with admin(target) as client:
        hash_lists = client.get(HASHES, dict)["lists"]
    if as_json:
        print_json(hash_lists)
        return
    rows = [
        (listed["id"], listed["name"], listed["category"], _counts(listed), listed["created_at"])
        for listed in hash_lists
    ]
    print_table(("id", "name", "category", "hashes", "imported"), rows, empty="there are no lists")


@hashes.command("remove")
@click.argument("list_id", metavar="ID")
@target_options
def remove_hashes(target: Target, list_id: str) -> None:
    """Remove a list."""
    if not list_id.isdecimal():
        raise click.UsageError("ID: expected a number, as `heliograph moderation hashes list` shows it")
    with admin(target) as client:
        client.post(f"{HASHES}/{list_id}/remove", type(None))
    note(f"list {list_id} is removed")


def _counts(hash_list: dict[str, Any]) -> str:
    counts = ", ".join(f"{count:,} {kind}" for kind, count in hash_list["hashes"].items())
    return counts if hash_list["complete"] else f"{counts} (being imported)"


def _read(file: Path) -> bytes:
    try:
        return file.read_bytes()
    except OSError as error:
        raise Failure(f"{file} cannot be read: {error.strerror}") from None


# --- words ---------------------------------------------------------------------------------------------
@click.group()
def words() -> None:
    """Manage forbidden words."""


def _action_options(command: Any) -> Any:
    for option in (
        click.option("--message", default="", help="For the author of a rejected text."),
        click.option("--reject", is_flag=True, help="Reject texts with these words instead of holding them."),
    ):
        command = option(command)
    return command


@words.command("add")
@click.argument("entries", metavar="WORD", nargs=-1, required=True)
@_action_options
@target_options
def add_words(target: Target, entries: tuple[str, ...], reject: bool, message: str) -> None:
    """Add words or phrases. `*` stands for any letters, `?` for one.

    Texts with these words are published after a moderator has read them.
    """
    with admin(target) as client:
        _put(client, [_word(entry, reject, message) for entry in entries])


@words.command("import")
@click.argument("file", type=click.Path(path_type=Path))
@_action_options
@target_options
def import_words(target: Target, file: Path, reject: bool, message: str) -> None:
    """Import a list: one word or phrase per line, CSV with the columns word, action and message, or JSON.

    The action is `hold` or `reject`. Lines that begin with # are comments. Separators can also be semicolons
    or tabs, as spreadsheets save them.
    """
    listed = read_words(read_file(file))
    for problem in listed.problems:
        note(f"{file}:{problem}")
    if listed.problems:
        raise Failure("nothing was imported")
    if not listed.words:
        raise Failure(f"{file} has no words")
    entries = [
        _word(word.entry, word.action == "reject" if word.action else reject, word.message or message)
        for word in listed.words
    ]
    with admin(target) as client:
        _put(client, entries)


def _word(entry: str, reject: bool, message: str) -> dict[str, str]:
    return {"entry": entry, "action": ACTIONS[reject], "message": message}


def _put(client: AdminClient, entries: list[dict[str, str]]) -> None:
    for start in range(0, len(entries), WORDS_PER_REQUEST):
        client.post(WORDS, type(None), {"words": entries[start : start + WORDS_PER_REQUEST]})
    note(f"{len(entries)} forbidden words were added or changed")


@words.command("list")
@target_options
@json_option
def list_words(target: Target, as_json: bool) -> None:
    """Show the forbidden words."""
    with admin(target) as client:
        entries = client.get(WORDS, dict)["words"]
    if as_json:
        print_json(entries)
        return
    rows = [(word["entry"], word["action"], word["message"]) for word in entries]
    print_table(("word", "action", "message"), rows, empty="there are no forbidden words")


@words.command("remove")
@click.argument("entries", metavar="WORD", nargs=-1)
@click.option("--all", "all_of_them", is_flag=True, help="Every word.")
@target_options
def remove_words(target: Target, entries: tuple[str, ...], all_of_them: bool) -> None:
    """Remove forbidden words."""
    if bool(entries) == all_of_them:
        raise click.UsageError("give words or --all")
    removed = 0
    with admin(target) as client:
        if all_of_them:
            entries = tuple(word["entry"] for word in client.get(WORDS, dict)["words"])
        for start in range(0, len(entries), WORDS_PER_REQUEST):
            body = {"entries": entries[start : start + WORDS_PER_REQUEST]}
            removed += client.post(f"{WORDS}/remove", dict, body)["removed"]
    note(f"{removed} forbidden words were removed")
