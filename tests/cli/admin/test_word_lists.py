"""Lists of forbidden words are read as people, spreadsheets and programs save them."""

import json

import pytest

from cli.admin.word_lists import Word, read_words
from cli.client.text_files import read_file
from cli.user.captions import CaptionOption, read_captions

WORDS = (Word("bad"), Word("two, words", "reject", "Please; be kind."))


@pytest.mark.parametrize("delimiter", [",", ";", "\t"])
def test_tables_of_spreadsheets(delimiter):
    rows = [("word", "Action", "message"), ("bad", "", ""), ("two, words", "REJECT", "Please; be kind.")]
    text = "".join(delimiter.join(f'"{cell}"' for cell in row) + "\r\n" for row in rows)
    assert read_words(text).words == WORDS


def test_titles_and_the_order_of_columns():
    table = 'Words of 2026;;\n;;\nMessage;Word;Action\n;bad;hold\n"Please;\nbe kind.";rude;reject\n;worse;x\n'
    found = read_words(table)
    assert found.words == (Word("bad", "hold"), Word("rude", "reject", "Please;\nbe kind."))
    assert found.problems == ("7: 'x' is neither hold nor reject",)
    assert read_words("sep=;\nbad;reject\n").words == (Word("bad", "reject"),)
    assert read_words("Word\nbad\n").words == (Word("bad"),)


def test_json():
    exported = [{"entry": one.entry, "action": one.action, "message": one.message} for one in WORDS]
    for indent in (None, 2):
        assert read_words(json.dumps(exported, indent=indent)).words == WORDS
        assert read_words(json.dumps(["bad", "f*ck"], indent=indent)).words == (Word("bad"), Word("f*ck"))


def test_plain_lists():
    assert read_words("# a list\nbad\n\ntwo words\n🖕\n").words == (
        Word("bad"),
        Word("two words"),
        Word("🖕"),
    )


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("bad;worse;worst\n", "1: 'worse' is neither hold nor reject"),
        ("ok\nbad, worse\n", "2: 'worse' is neither hold nor reject"),
        ("[\nbad\n]\n", "1: '[' is no word, and would be found in most texts"),
        ("bad\n...\n", "2: '...' is no word, and would be found in most texts"),
    ],
)
def test_what_is_wrong_is_named_with_its_line(text, problem):
    assert read_words(text).problems[0] == problem


def test_json_may_have_its_list_in_an_object():
    assert read_words('{"version": 1, "words": ["bad"]}').words == (Word("bad"),)
    assert read_words('{"reject": [{"word": "bad"}]}').words == (Word("bad", "reject"),)


@pytest.mark.parametrize(
    "text", ['{"bad": "hold"}', '{"a": ["b"], "c": ["d"]}', '["bad",]', "['bad']", "[{}]"]
)
def test_other_json_is_not_taken_for_a_phrase(text):
    found = read_words(text)
    assert not found.words and "Write JSON as" in found.problems[0]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "cp1252"])
def test_files_are_read_as_windows_saves_them_and_a_guess_is_shown(tmp_path, capsys, encoding):
    (tmp_path / "words.csv").write_text("Wort\nMöhre\n", encoding)
    assert read_words(read_file(tmp_path / "words.csv")).words == (Word("Möhre"),)
    assert ("Möhre" in capsys.readouterr().err) == (encoding == "cp1252")


@pytest.mark.parametrize("text", ["words:\n  - bad", "<words><word>bad</word></words>", 'words = ["bad"]'])
def test_other_formats_are_not_taken_for_phrases(text):
    found = read_words(text)
    assert not found.words and "one word per line" in found.problems[0]


def test_captions_in_an_older_encoding_are_shown_before_they_are_sent(tmp_path, capsys):
    (tmp_path / "a.srt").write_text("1\n00:00:01,000 --> 00:00:02,000\nPřijďte včas.\n", "cp1250")
    read_captions([CaptionOption(None, "cs", tmp_path / "a.srt")], [True])
    shown = capsys.readouterr().err
    assert "Windows-1250" in shown and "Přijďte včas." in shown
