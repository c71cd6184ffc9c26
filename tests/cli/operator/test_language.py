"""`heliograph language`: PO files, as editors save them."""

import json
from pathlib import Path

import pytest
from babel.messages.pofile import read_po, write_po
from click.testing import CliRunner

from cli.main import main
from node.web.i18n import Catalogue
from tests.node.web.languages import write_languages

FOLDER = Path("languages")
HEAD = 'msgid ""\nmsgstr ""\n"Language: it\\n"\n"Content-Type: text/plain; charset=ISO-8859-1\\n"\n'
TWO_FORMS = '"Plural-Forms: nplurals=2; plural=n == 1;\\n"\n'
HOME = '\nmsgctxt "home"\nmsgid "Home"\nmsgstr "Però"\n'
LIKES = '\nmsgctxt "likes"\nmsgid "{count} like"\nmsgid_plural "{count} likes"\n'
TWO_LIKES = LIKES + 'msgstr[0] "{count} a"\nmsgstr[1] "{count} b"\n'


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def language(*words, code=0):
    result = CliRunner().invoke(main, ["language", *words, "--folder", str(FOLDER)], catch_exceptions=False)
    assert result.exit_code == code, result.output
    return result


def entries_of(name):
    with open(name, "rb") as file:
        catalog = read_po(file)
    return catalog, {message.context: message for message in catalog}


@pytest.mark.slow
def test_a_volunteer_translates_some_texts():
    write_languages(FOLDER, PL={"did_like": "{name} lubi", "did_follow": "{imię}", "people": "Ludzie"})
    report = json.loads(language("export", "pl", "--json").stdout)
    assert report["translated"] == 2 and "home" in report["missing"]
    assert list(report["broken"]) == ["did_follow"]
    catalog, entries = entries_of("pl.po")
    assert entries["did_follow"].fuzzy and entries["did_follow"].string == "{imię}"
    entries["home"].string = 'Strona\n"główna"'
    entries["likes"].string = ("jedno", "{count} polubienia", "{count} polubień")
    entries["did_like"].string, entries["people"].string = "{kto} lubi", ""
    with open("pl.po", "wb") as file:
        write_po(file, catalog)

    assert "pl.po exists" in language("export", "pl", code=1).stderr
    told = language("import", "pl.po", code=1).stderr
    assert "did_like: wrong placeholder {kto}" in told and "did_follow: it is marked" in told
    assert "shown in English: name, nav" in told
    t = Catalogue(str(FOLDER)).languages["pl"]
    assert [t("likes", count=count) for count in (1, 22, 12)] == ["jedno", "22 polubienia", "12 polubień"]
    assert (t("home"), t("people"), t("did_like", name="Ada")) == ('Strona\n"główna"', "Ludzie", "Ada lubi")
    assert [path.name for path in FOLDER.iterdir()] == ["PL.json"]


def test_an_old_english_file_changes_only_what_was_edited_and_names_what_it_replaces():
    write_languages(FOLDER, en={"home": "Start"})
    Path("en.po").write_text(HOME + '\nmsgctxt "nav"\nmsgid "Old"\nmsgstr "Old"\n')
    assert "home: replaces 'Start'" in language("import", "en.po").stderr
    assert json.loads((FOLDER / "en.json").read_text()) == {"home": "Però"}


def test_the_plural_forms_of_another_language_are_named():
    Path("it.po").write_text(HEAD + TWO_FORMS + LIKES + 'msgstr[0] "{count} a"\nmsgstr[1] "{count} b"\n')
    assert "but ar has 6" in language("import", "it.po", "--language", "ar").stderr


@pytest.mark.slow
def test_only_changed_texts_are_saved():
    language("export", "de_at", "texts.po")
    path = Path("texts.po")
    path.write_text(path.read_text().replace('msgstr "Dein Archiv ist fertig"', 'msgstr "Passt"'))
    report = json.loads(language("import", "texts.po", "--json").stdout)
    assert (report["missing"], report["broken"]) == ([], {})
    assert json.loads((FOLDER / "de-AT.json").read_text()) == {"did_archive": "Passt"}


@pytest.mark.parametrize(("encoding", "end"), [("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("latin-1", "\r")])
def test_a_file_may_have_its_own_encoding_and_order_of_forms(encoding, end):
    text = HEAD + TWO_FORMS + HOME + LIKES + 'msgstr[0] "{count} cuori"\nmsgstr[1] "un cuore"\n'
    Path("saved.po").write_text(text, encoding, newline=end)
    language("import", "saved.po")
    t = Catalogue(str(FOLDER)).languages["it"]
    assert (t("home"), t("likes", count=1), t("likes", count=2)) == ("Però", "un cuore", "2 cuori")


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (b"\xde\x12\x04\x95", "MO file"),
        (b"", "no text of Heliograph"),
        ((HEAD + HOME)[:-2].encode(), "line 8"),
        ((HEAD + LIKES).encode(), "missing msgstr"),
        ((HEAD + '"Plural-Forms: nplurals=2; plural=exit();\\n"' + TWO_LIKES).encode(), "Plural-Forms"),
        ((HEAD + '"Plural-Forms: nplurals=INTEGER;\\n"' + TWO_LIKES).encode(), "header"),
        ((HEAD + HOME + 'msgstr "Casa"\n').encode(), "line 9"),
    ],
)
def test_a_broken_file_is_named_and_changes_nothing(content, cause):
    Path("it.po").write_bytes(content)
    assert cause in language("import", "it.po", code=1).stderr
    assert not FOLDER.exists()


def test_an_import_needs_a_language_and_keeps_a_file_that_it_cannot_read():
    Path("saved.po").write_text(HOME)
    assert "--language" in language("import", "saved.po", code=2).stderr
    FOLDER.mkdir()
    (FOLDER / "it.json").write_text('{"people": "Gente",')
    assert "not valid JSON" in language("import", "saved.po", "--language", "it", code=1).stderr
    assert (FOLDER / "it.json").read_text() == '{"people": "Gente",'
