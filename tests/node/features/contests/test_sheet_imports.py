"""A score sheet replaces no mark that it does not know, until the organiser agrees."""

from functools import partial

import pytest
import trio

from cluster.members import meta_rows
from node.features.contests import sheet_imports
from node.features.contests.marking_requests import MARKS_BYTES_MAX
from node.social.feature_levels import Level
from tests.node.features.contests.clubs import mark
from tests.node.features.contests.test_marking import add_judge, closed_contest, marks_of
from tests.node.node_fixture import running
from tests.node.web.visitors import Elements, Visitor

pytestmark = pytest.mark.slow


async def download(user, contest):
    return (await user.ask("GET", f"{contest}/score-sheet.csv")).content


async def upload(browser, contest, sheet, **fields):
    data = {"csrf": await browser.token(), **fields}
    return await browser.http.post(f"{contest[3:]}/import", files={"sheet": ("a.csv", sheet)}, data=data)


async def answer(browser, contest, question, choice):
    """Send the form of a page that asks about newer marks."""
    inputs = [field for field in Elements(question.text).named("input") if field.get("type") == "hidden"]
    parts = {field["name"]: (None, field["value"]) for field in inputs} | {"do": (None, choice)}
    return await browser.http.post(f"{contest[3:]}/import", files=parts)


async def points_of(user, contest, **query):
    return [(points, comment) for points, comment, _ in await marks_of(user, contest, **query)]


async def test_the_page_asks_before_an_old_sheet_replaces_marks(node):
    ada, _, contest, entries = await closed_contest(node)
    await mark(ada, contest, {entries[0]: 11, entries[1]: 12}, comment="Soft")
    sheet = (await download(ada, contest)).replace(b'"12"', b'"13"')
    await mark(ada, contest, {entries[0]: 19}, comment="<b>Sharp")
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        question = await upload(browser, contest, sheet)
        assert await points_of(ada, contest) == [(19, "<b>Sharp"), (12, "Soft"), (None, "")]
        assert "&lt;b&gt;Sharp" in question.text and len(Elements(question.text).named("dl")) == 1

        await mark(ada, contest, {entries[0]: 20})
        question = await answer(browser, contest, question, "replace")  # it has not shown the 20
        assert (await points_of(ada, contest))[:2] == [(20, "<b>Sharp"), (12, "Soft")]
        await answer(browser, contest, question, "keep")
        assert (await points_of(ada, contest))[:2] == [(20, "<b>Sharp"), (13, "Soft")]
        assert "Entry 1 had the mark 20" in (await answer(browser, contest, question, "replace")).text
        assert (await points_of(ada, contest))[:2] == [(11, "Soft"), (13, "Soft")]


async def test_the_page_asks_before_an_old_sheet_restores_what_was_cleared(node):
    ada, _, contest, entries = await closed_contest(node)
    await mark(ada, contest, {entries[0]: 11})
    await mark(ada, contest, {entries[1]: 12}, comment="Soft")
    await mark(ada, contest, {entries[2]: None}, held=True)
    sheet = (await download(ada, contest)).replace(b'"11",""', b"11,New")
    await mark(ada, contest, {entries[0]: None, entries[1]: 12, entries[2]: None}, comment="", held=False)
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        question = await upload(browser, contest, sheet)
        assert len(Elements(question.text).named("dl")) == 3
        assert "Soft" in question.text and "Held back" in question.text
        await answer(browser, contest, question, "keep")
        assert await marks_of(ada, contest) == [(None, "New", False), (12, "", False), (None, "", False)]
        await answer(browser, contest, question, "replace")
        assert await marks_of(ada, contest) == [(11, "New", False), (12, "Soft", False), (None, "", True)]


async def test_the_page_asks_before_a_sheet_releases_a_newer_hold(node):
    ada, _, contest, entries = await closed_contest(node)
    await mark(ada, contest, {entries[0]: None}, held=True)
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        question = await upload(browser, contest, b"Number,Mark,Held\n1,11,no\n2,12,no")
        assert len(Elements(question.text).named("dl")) == 1 and "Held back" in question.text
        await answer(browser, contest, question, "keep")
        assert (await marks_of(ada, contest))[:2] == [(11, "", True), (12, "", False)]
        await answer(
            browser, contest, await upload(browser, contest, b"Number,Mark,Held\n1,11,no"), "replace"
        )
        assert (await marks_of(ada, contest))[0] == (11, "", False)


async def test_a_mark_that_is_saved_while_the_sheet_is_read_is_newer(node, monkeypatch):
    ada, _, contest, entries = await closed_contest(node, ["Swan"])
    read = sheet_imports.read_score_sheet

    def read_slowly(*arguments):
        trio.from_thread.run(mark, ada, contest, {entries[0]: 19})
        return read(*arguments)

    monkeypatch.setattr(sheet_imports, "read_score_sheet", read_slowly)
    await ada.call("PUT", f"{contest}/score-sheet.csv?keep_newer=true", content=b"Number,Mark\n1,3")
    assert await points_of(ada, contest) == [(19, "")]


async def test_a_sheet_that_adds_marks_or_is_current_needs_no_answer(node):
    ada, _, contest, entries = await closed_contest(node)
    await mark(ada, contest, {entries[0]: 11})
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        await upload(browser, contest, b"Number,Mark,Comment\n1,11,Calm\n2,12")
        assert (await points_of(ada, contest))[:2] == [(11, "Calm"), (12, "")]
        await upload(browser, contest, (await download(ada, contest)).replace(b'"11","Calm"', b"14,Dull"))
        assert (await points_of(ada, contest))[:2] == [(14, "Dull"), (12, "")]
        question = await upload(browser, contest, b"Number,Mark\n1,3")
        assert (await answer(browser, contest, question, "keep")).status_code == 200
        assert (await points_of(ada, contest))[0] == (14, "Dull")


async def test_the_question_keeps_the_judge_and_the_largest_sheet(node):
    ada, _, contest, _ = await closed_contest(node, ["Swan"])
    await add_judge(ada, contest)
    kim = (await add_judge(ada, contest, "Kim"))["id"]
    sheet = b"Number,Mark,Private\n1,9\n" + (b",," + b"x" * 997 + b"\n") * (MARKS_BYTES_MAX // 1000)
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        await upload(browser, contest, b"Number,Mark\n1,8", judge_id=kim)
        refusal = await upload(browser, contest, sheet + b"x" * 1000, judge_id=kim)
        assert "too large" in refusal.text and f'"{kim}" selected' in refusal.text
        await answer(browser, contest, await upload(browser, contest, sheet, judge_id=kim), "replace")
    assert await points_of(ada, contest, judge_id=kim) == [(9, "")]


async def test_the_api_has_a_dry_run_and_can_keep_newer_marks(node):
    ada, _, contest, entries = await closed_contest(node, ["Swan", "Duck"])
    await mark(ada, contest, {entries[0]: 11, entries[1]: 12})
    path, sheet = f"{contest}/score-sheet.csv", (await download(ada, contest)).replace(b'"12"', b'"13"')
    await mark(ada, contest, {entries[0]: 19})
    planned = await ada.call("PUT", f"{path}?dry_run=true", content=sheet)
    assert [(old["mark"], old["new_mark"], old["unknown_to_sheet"]) for old in planned["replaced"]] == [
        (19, 11, True), (12, 13, False),
    ]  # fmt: skip
    assert await points_of(ada, contest) == [(19, ""), (12, "")]
    await ada.call("PUT", f"{path}?keep_newer=true", content=sheet)
    assert await points_of(ada, contest) == [(19, ""), (13, "")]
    await ada.call("PUT", path, content=sheet)
    assert await points_of(ada, contest) == [(11, ""), (13, "")]


def before_commits(monkeypatch, *writes):
    """Run one of the writes between each plan of an import and its command."""
    save, pending = sheet_imports.save_marks, list(writes)

    async def save_later(*arguments, **named):
        if pending:
            await pending.pop(0)()
        await save(*arguments, **named)

    monkeypatch.setattr(sheet_imports, "save_marks", save_later)


@pytest.mark.parametrize("has_judge", [False, True])
async def test_the_page_asks_about_a_mark_that_arrives_before_the_commit(node, monkeypatch, has_judge):
    ada, _, contest, entries = await closed_contest(node, ["Swan", "Duck"])
    if has_judge:
        await add_judge(ada, contest)
    before_commits(monkeypatch, *(partial(mark, ada, contest, {entries[0]: points}) for points in (19, 20)))
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        question = await upload(browser, contest, b"Number,Mark\n1,3\n2,4")
        assert await points_of(ada, contest) == [(19, ""), (None, "")]
        question = await answer(browser, contest, question, "replace")  # it has not shown the 20
        assert await points_of(ada, contest) == [(20, ""), (None, "")]
        assert "Entry 1 had the mark 20" in (await answer(browser, contest, question, "replace")).text
        assert await points_of(ada, contest) == [(3, ""), (4, "")]


async def test_the_api_lists_or_keeps_what_arrives_before_the_commit(node, monkeypatch):
    ada, _, contest, entries = await closed_contest(node, ["Swan", "Duck"])
    before_commits(monkeypatch, partial(mark, ada, contest, {entries[0]: 19}))
    path = f"{contest}/score-sheet.csv"
    [old] = (await ada.call("PUT", path, content=b"Number,Mark\n1,3"))["replaced"]
    assert (old["mark"], old["new_mark"], old["unknown_to_sheet"]) == (19, 3, True)
    before_commits(monkeypatch, partial(mark, ada, contest, {entries[1]: None}, comment="Sharp"))
    await ada.call("PUT", f"{path}?keep_newer=true", content=b"Number,Mark,Comment\n1,5\n2,4,Soft")
    assert await points_of(ada, contest) == [(3, ""), (4, "Sharp")]


async def test_an_import_saves_nothing_while_its_marks_keep_changing(node, monkeypatch):
    ada, _, contest, entries = await closed_contest(node, ["Swan", "Duck"])
    before_commits(monkeypatch, *(partial(mark, ada, contest, {entries[0]: points}) for points in (7, 8, 9)))
    refusal = await ada.ask("PUT", f"{contest}/score-sheet.csv", content=b"Number,Mark\n1,3\n2,4")
    assert refusal.status_code == 409
    assert await points_of(ada, contest) == [(9, ""), (None, "")]


async def test_a_sheet_is_imported_before_all_nodes_are_upgraded(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: Level.VERSION_1_2)
    async with running(tmp_path) as node:
        ada, _, contest, _ = await closed_contest(node, ["Swan"])
        await ada.call("PUT", f"{contest}/score-sheet.csv", content=b"Number,Mark\n1,3")
        assert await points_of(ada, contest) == [(3, "")]
