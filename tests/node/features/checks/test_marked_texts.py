"""Every text of a command is marked or declared private, and `Caller.do` checks every marked one."""

import ast
from base64 import b64encode
from typing import Annotated, Any, NamedTuple, get_args, get_origin, get_type_hints

import msgspec
import pytest
import trio
from msgspec.structs import replace

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.app import open_node
from node.features.checks.actions import put_words
from node.features.checks.forbidden_word_commands import NewWord
from node.features.posts.commands import CreatePhoto
from node.features.site.account_actions import create_account
from node.features.site.actions import publish_version
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.settings_sources import load
from node.social.people import Signed
from node.social.published_texts import TextMark
from node.social.space_claims import WithinQuota
from storage.directory import DataDirectory
from tests.node.features.checks.private_texts import PRIVATE
from tests.node.node_fixture import PARTITIONS, PASSWORD, SMALL, make_directory
from tests.storage.declared import UNIONS, record_example
from tests.test_layering import nodes, source, sources

WORDS = NewWord("doubtful", rejects=False, message=""), NewWord("awful", rejects=True, message="")
LIMITS = "moderation.new_account_days=3", "moderation.new_account_links=1", "moderation.new_account_posts=999"
# Functions that send a command with marked fields without `Caller.do`.
SENT_DIRECTLY = {
    "node/features/topics/actions.py:create_topic",  # calls `Caller.check`
    "node/features/media/remaker.py:_make",  # keeps the stored texts
    "node/features/federation/media/file_actions.py:_decode",  # its videos have no subtitles
}


class TextField(NamedTuple):
    name: str  # Record.field
    mark: TextMark | None
    path: tuple  # from the command to the text: types of records, names of fields, positions in tuples

    def command(self, text):
        """Return an example of the command that has this text in the field."""
        if self.name.endswith(".metadata"):
            text = f"alt {b64encode(text.encode()).decode()}"
        return with_text(None, self.path, text)


def text_fields(hint, name="", mark=None, path=()):
    origin, arguments = get_origin(hint), get_args(hint)
    if hint in (str, Any):
        yield TextField(name, mark, path)
    elif origin is Annotated:
        mark = next((argument for argument in arguments if isinstance(argument, TextMark)), mark)
        yield from text_fields(arguments[0], name, mark, path)
    elif isinstance(hint, type) and issubclass(hint, msgspec.Struct):
        hints = get_type_hints(hint, include_extras=True)
        for field in hint.__struct_fields__:
            yield from text_fields(hints[field], f"{hint.__name__}.{field}", None, (*path, hint, field))
    else:
        for position, argument in enumerate(arguments):
            yield from text_fields(argument, name, mark, (*path, position) if origin is tuple else path)


def with_text(value, path, text):
    match path:
        case (type() as record, field, *rest):
            value = record_example(record)
            value = replace(value, review=None) if hasattr(value, "review") else value
            return replace(value, **{field: with_text(getattr(value, field), rest, text)})
        case (position, *rest):
            return (*value[:position], with_text(value[position], rest, text), *value[position + 1 :])
    return text


@pytest.fixture(scope="module")
def fields():
    return [field for command in UNIONS["command"] for field in text_fields(command)]


@pytest.fixture(scope="module")
def marked(fields):
    marked = [field for field in fields if field.mark]
    assert {"SetHighlight.title", "EditPost.alts", "ImportedCaption.label"} <= {
        field.name for field in marked
    }
    return marked


@pytest.fixture
async def caller(tmp_path):
    """A new account on a site with forbidden words."""
    settings = load(flags=[*SMALL, *LIMITS], environment={})
    make_directory(tmp_path / "node", settings.storage.shards, PARTITIONS)
    with DataDirectory.open(tmp_path / "node", now=0) as data:
        async with open_node(data, settings, trio.Event()) as node:
            operator = Caller(node, is_operator=True)
            ann = await create_account(operator, "ann", "", PASSWORD, "user")
            await put_words(operator, WORDS)
            yield Caller(node, Signed(ann, 1, "user", now_ms()))


async def refusal(caller, command):
    """Return the code with which `do` refuses the command; None if it gets as far as the database."""
    with pytest.raises((Problem, Refused)) as raised:
        await caller.do(caller.node.partitions, command)  # there is no such partition
    return None if raised.value.code == "not_found" else raised.value.code


def test_every_text_is_marked_or_declared_private(fields):
    unmarked = {field.name: "*." + field.name.partition(".")[2] for field in fields if not field.mark}
    undecided = sorted(name for name, pattern in unmarked.items() if not {name, pattern} & PRIVATE)
    assert undecided == [], "mark these (node/social/published_texts.py), or list them in private_texts.py"
    assert PRIVATE - {*unmarked, *unmarked.values()} == set(), "these are marked, or do not exist"


@pytest.mark.slow
async def test_every_marked_text_is_compared_with_the_forbidden_words(caller, marked):
    for field in marked:
        assert await refusal(caller, field.command("lovely")) is None, field
        assert await refusal(caller, field.command("so awful")) == "text_not_allowed", field
        doubtful = field.command("so doubtful")
        if not field.mark.is_reviewed:
            assert await caller.check(doubtful) == doubtful, field
        elif hasattr(getattr(doubtful, "command", doubtful), "review"):
            held = await caller.check(doubtful)
            assert getattr(held, "command", held).review.text == "forbidden words: doubtful", field
        else:
            assert await refusal(caller, doubtful) == "text_not_allowed", field


@pytest.mark.slow
async def test_every_marked_text_needs_the_new_terms_when_it_changes(caller, marked):
    await publish_version(Caller(caller.node, is_operator=True), "terms", "Be kind.", important=True)
    for field in marked:
        stored = field.command("awful")
        assert await refusal(caller, field.command("lovely")) == "texts_not_accepted", field
        assert await caller.check(field.command("awful"), stored) == stored, field
        with pytest.raises(Problem, match="texts of this site have changed"):
            await caller.check(field.command("lovely"), stored)


@pytest.mark.slow
async def test_links_count_in_every_text_that_is_marked_for_it(caller, marked):
    for field in marked:
        code = await refusal(caller, field.command("https://a.example https://b.example"))
        assert code == ("new_account_limit" if field.mark.counts_links else None), field


async def test_a_quota_hides_no_text(caller):
    photo = replace(record_example(CreatePhoto), alt="awful")
    assert await refusal(caller, WithinQuota(caller.user, photo, 1)) == "text_not_allowed"


async def test_a_command_that_is_built_anew_keeps_its_review(caller):
    photo = replace(record_example(CreatePhoto), alt="doubtful", review=None)
    checked = await caller.check(photo)
    assert checked.review is not None and await caller.check(photo, checked) == checked


def test_only_commands_with_marked_texts_count_by_their_type(marked):
    counted = {command for command in UNIONS["command"] if hasattr(command, "COUNTS_AS")}
    assert counted <= {field.path[0] for field in marked}, "call `use_allowance` in the action"


@pytest.mark.slow
def test_no_function_sends_a_marked_text_past_the_caller(marked):
    commands, senders = {field.path[0].__name__ for field in marked}, set()
    for path in sources("node/**/*.py"):
        for function in nodes(path) if "database.do(" in source(path) else ():
            if isinstance(function, ast.AsyncFunctionDef) and directly_sent(function) & commands:
                senders.add(f"{path}:{function.name}")
    assert senders == SENT_DIRECTLY, "send these commands with `Caller.do`"


def directly_sent(function):
    """Return the names in the commands of `database.do`, and in the values and types of their variables."""
    sent, variables = [], []
    for node in ast.walk(function):
        match node:
            case ast.Call(func=called, args=[_, command, *_]) if ast.unparse(called).endswith("database.do"):
                sent.append(command)
            case ast.Assign(targets=[ast.Name(id=name)], value=value) | ast.arg(arg=name, annotation=value):
                variables.append((name, value))
    sent += [value for name, value in variables if value and name in map(ast.unparse, sent)]
    return {getattr(node, "id", "") or getattr(node, "attr", "") for root in sent for node in ast.walk(root)}
