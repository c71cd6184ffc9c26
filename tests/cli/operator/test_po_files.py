"""`heliograph language import`: the headers, comments and plural formulas of translators' tools."""

import json
from pathlib import Path

import pytest

from cli.operator.po_entries import parse_po
from node.web.locales import BadLanguage
from tests.cli.operator.test_language import FOLDER, HOME, LIKES, in_own_folder, language  # noqa: F401

SLAVIC = "n%10==1 && n%100!=11 ? 0 : n%10>=2 && n%10<=4 && (n%100<12 || n%100>14) ? 1 : 2"


def imported(body, *fields, code="it"):
    """Return the saved texts and the warnings for a file with these header fields."""
    header = "".join(f'"{field}\\n"\n' for field in (f"Language: {code}", *fields))
    Path("saved.po").write_text(f'#, fuzzy\nmsgid ""\nmsgstr ""\n{header}{body}')
    report = json.loads(language("import", "saved.po", "--json").stdout)
    return json.loads(Path(report["file"]).read_text()), report["broken"]


def likes(*words):
    return LIKES + "".join(f'msgstr[{at}] "{{count}} {word}"\n' for at, word in enumerate(words))


@pytest.mark.parametrize(
    "field",
    [
        "PO-Revision-Date: 2026-11-05 10:15:22+0000", "POT-Creation-Date: Thu Nov 5 2026",
        "Plural-Forms: nplurals=INTEGER; plural=EXPRESSION;", "Plural-Forms: ",
        "Plural-Forms: nplurals=2; plural=x", "Content-Type: text/plain; charset=CHARSET",
    ],
)  # fmt: skip
def test_a_header_that_is_not_needed_stops_nothing(field):
    assert imported(HOME, field) == ({"home": "Però"}, {})


@pytest.mark.parametrize(
    "before",
    [
        '#, fuzzy\n#~| msgctxt "a"\n#~| msgid "Start"\n#~ msgctxt "home"\n#~ msgid "Home"\n#~ msgstr "Via"',
        '#-#-#-#-#  it.po  #-#-#-#-#\n#: \u2068a b.html:1\n#| msgid "Start"',
        'msgctxt\t"home"\nmsgid"Home"\nmsgstr ""',
    ],
)
def test_comments_and_obsolete_entries_do_not_affect_the_next_entry(before):
    assert imported(f"\n{before}\n{HOME}") == ({"home": "Però"}, {})


@pytest.mark.parametrize(
    "entry",
    [
        'msgctxt\n"home"\nmsgid\n"Home"\nmsgstr\n\n"Casa "\n"#1"',
        'msgctxt "home"\nmsgid "Home"\nmsgstr "Casa #1" # not "Inizio"',
        'msgctxt "home"\nmsgid "Home"\nmsgstr ""\n"Casa #1"# short',
    ],
)
def test_a_text_may_begin_on_the_next_line_or_have_a_comment_after_it(entry):
    assert imported(f"\n{entry}\n") == ({"home": "Casa #1"}, {})


@pytest.mark.parametrize("rest", ['\nmsgstr "a"', ' "a"\nmsgstr', ' "a"\nmsgstr "Use "#sun" here"'])
def test_a_keyword_needs_a_whole_text(rest):
    with pytest.raises(BadLanguage, match=r"line \d"):
        parse_po(f"msgid{rest}".encode())


def test_a_second_translation_is_named():
    texts, warnings = imported(HOME + HOME.replace("Però", "Casa"))
    assert texts == {"home": "Però"} and "line 11" in warnings["home"]


def test_the_character_set_is_that_of_the_header():
    text = '# charset=ascii\nmsgid ""\nmsgstr "Content-Type: text/plain; Charset=KOI8-R\\n"\n' + HOME
    Path("ru.po").write_text(text.replace("Però", "Главная"), "koi8-r")
    language("import", "ru.po")
    assert json.loads((FOLDER / "ru.json").read_text()) == {"home": "Главная"}


@pytest.mark.parametrize(
    ("code", "tag"),
    [("sr_RS@latin", "sr-Latn-RS"), ("uz@Cyrl", "uz-Cyrl"), ("it_IT.UTF-8@euro", "it-IT"), ("sh", "sr-Latn")],
)
def test_names_of_locales_are_codes_of_languages(code, tag):
    imported(HOME, code=code)
    assert [path.stem for path in FOLDER.iterdir()] == [tag]


@pytest.mark.parametrize(
    ("code", "formula", "expected", "warning"),
    [
        ("pt_BR", "nplurals=2; plural=(n != 1);", {"one": "a", "other": "b", "many": "b"}, ""),
        ("fr", "nplurals = 3; plural = n==1 ? 0 : n && n%1000000==0 ? 1 : 2", {"one": "a", "other": "c"}, ""),
        ("hi", "nplurals=2; plural=n != 1;", {"one": "a", "other": "b"}, ""),
        ("is", "nplurals=2; plural=n != 1;", {"one": "a", "other": "b"}, ""),
        ("it", "", {"one": "a", "other": "b"}, ""),
        ("lv", "nplurals=3; plural=n%10==1 && n%100!=11 ? 0 : n ? 1 : 2;", {"zero": "c", "other": "b"}, ""),
        ("ru", f"nplurals=4; plural={SLAVIC};", {"many": "c", "other": "d"}, ""),
        ("cs", "nplurals=4; plural=n==1 ? 0 : n>=2 && n<=4 ? 1 : 3;", {"many": "c", "other": "d"}, ""),
        ("ja", "nplurals=2; plural=n != 1;", {"other": "b"}, "'{count} a' (for 1) is left out"),
        ("he", "nplurals=4; plural=n==1 ? 0 : n==2 ? 1 : n>10 && n%10==0 ? 2 : 3;", {"other": "d"}, "20, 30"),
    ],
)
def test_plural_forms_get_the_names_of_the_cldr(code, formula, expected, warning):
    words = "abcd"[: "abcd".index(max(expected.values())) + 1]
    texts, warnings = imported(likes(*words), f"Plural-Forms: {formula}", code=code)
    assert {form: texts["likes"][form].removeprefix("{count} ") for form in expected} == expected
    assert warning in warnings["likes"] if warning else not warnings


def test_a_singular_without_its_number_is_named_if_zero_shows_it():
    body = likes("curtida", "curtidas").replace("{count} curtida\"", "uma curtida\"")
    _, warnings = imported(body, "Plural-Forms: nplurals=2; plural=n != 1;", code="pt_BR")
    assert "also shown for 0" in warnings["likes"]
