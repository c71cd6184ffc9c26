"""The files of a club night, and the way back for its marks."""

from io import BytesIO
from zipfile import ZipFile

import pytest

from tests.node.features.contests.clubs import enter, mark, new_contest
from tests.node.features.contests.test_marking import add_judge, closed_contest, forbid, marks_of
from tests.node.web.visitors import Elements, Visitor

pytestmark = pytest.mark.slow


def unpacked(answer):
    assert answer.status_code == 200, answer.text
    with ZipFile(BytesIO(answer.content)) as archive:
        assert {file.date_time for file in archive.infolist()} == {(2000, 1, 1, 0, 0, 0)}
        return {name: archive.read(name) for name in archive.namelist()}


async def test_the_zip_has_no_author_and_no_marks_of_other_judges(node):
    ada, ben, contest, [entry] = await closed_contest(node, ["=../<b>Süß #1?"])
    await add_judge(ada, contest)
    await mark(ada, contest, {entry: 17}, comment="Sharp eye")
    path = f"{contest}/night.zip?judge_token={(token := (await add_judge(ada, contest, 'Kim'))['token'])}"
    files = unpacked(answer := await node.http.get(path))
    photo = await ada.ask("GET", f"{contest}/entries/{entry}/photo.jpeg")
    assert files["photos/001_=.._b_Süß #1.jpg"] == photo.content
    assert not Elements(files["slideshow.html"].decode()).named("b")
    assert b"\"'=../" in files["score-sheet.csv"]
    for secret in (ben.name, ben.id, token, "Sharp eye"):
        assert secret.encode() not in answer.content
    assert (await node.http.get(path, headers={"Range": "bytes=100-"})).content == answer.content[100:]

    files = unpacked(await ada.ask("GET", f"{contest}/night.zip"))
    assert b"Sharp eye" in files["score-sheet-1-Jo.csv"] and "score-sheet-2-Kim.csv" in files
    mixed_up = await node.http.put(
        f"{contest}/score-sheet.csv?judge_token={token}", content=files["score-sheet-1-Jo.csv"]
    )
    assert "another judge, Jo" in mixed_up.json()["detail"]
    for name in ("night.zip", "score-sheet.csv", "authors.zip", "results.csv"):
        assert (await ben.ask("GET", f"{contest}/{name}")).status_code == 403
        assert (await node.http.get(f"{contest}/{name}")).status_code == 401


async def test_organisers_download_results_and_photos_by_author(node):
    ada, ben, cyd, con = [await node.sign_up(name) for name in ("ada", "ben", "cyd", "con")]
    await cyd.call("PATCH", "/v1/users/me", json={"display_name": "Ben"})
    contest = await new_contest(ada, half_marks=True)
    for user, title in ((ben, "Duck"), (cyd, "Duck"), (con, "Coot"), (ben, "Swan")):
        last = await enter(user, contest, title)
    await node.settled()
    await ada.call("POST", f"{contest}/close")
    assert list(unpacked(await ada.ask("GET", f"{contest}/authors.zip"))) == [
        "Ben (cyd)/01_Duck.jpg", "_con/01_Coot.jpg", "ben (ben)/01_Duck.jpg", "ben (ben)/02_Swan.jpg",
    ]  # fmt: skip
    await mark(ada, contest, {last["id"]: 17.5}, comment="+ sharp")
    assert (await ada.ask("GET", f"{contest}/results.csv")).status_code == 409
    preview = await ada.ask("GET", f"{contest}/results.csv?preview=true", headers={"Accept-Language": "de"})
    assert '"Erster Platz";"17,5"' in preview.text
    await ada.call("POST", f"{contest}/publish")
    assert '"Swan","ben","ben","\'+ sharp"' in (await ada.ask("GET", f"{contest}/results.csv")).text


async def test_a_sheet_is_imported_as_a_whole_or_not_at_all(node):
    ada, ben, contest, entries = await closed_contest(node)
    await forbid(node, "casino")
    await mark(ada, contest, {entries[0]: 12}, comment="Soft")
    async with Visitor(node) as browser:
        await browser.sign_in("ada")

        async def send(lines):
            files, data = (
                {"sheet": ("a.csv", b"Nr;Punkte;Kommentar\n" + lines)},
                {"csrf": await browser.token()},
            )
            return (await browser.http.post(f"{contest[3:]}/import", files=files, data=data)).text

        page = await send(b"1;3\n2;13;casino\n3;21")
        assert "Line 3: The comment has a word" in page and "Line 4: “21”" in page
        assert (await marks_of(ada, contest))[0] == (12, "Soft", False)
        await ben.call("DELETE", f"{contest}/entries/{entries[2]}")
        assert "were skipped: 3." in await send(b"1;12\n2;13;Calm\n3;14")
    assert await marks_of(ada, contest) == [(12, "Soft", False), (13, "Calm", False)]
    path = f"{contest}/score-sheet.csv"
    sheet = (await ada.ask("GET", f"{path}?separator=tab")).content
    imported = await ada.call("PUT", path, content=sheet)
    assert imported == {"entry_count": 2, "skipped_numbers": [], "replaced": []}
    assert (await ben.ask("PUT", path, content=sheet)).status_code == 403
