"""Words of all scripts, and the order of what a search finds."""

import sqlite3

import pytest

from node.features.discovery.search import search
from node.features.discovery.text import WORD_MAX, correctable, has_all, match, neighbours, terms, words
from node.features.posts import like_commands as likes
from tests.node.features.discovery.index_fixture import MediaNetwork, build, open_index

FOUND = [  # (text, search)
    ("Straße in Köln", "strasse koln"),
    ("Straße in Köln", "koeln"),
    ("Koeln", "köln"),
    ("Łódź, Århus, Þingvellir", "lodz aarhus thing"),
    ("ISPARTA Iğdır", "ısparta ığdır"),
    ("ΑΘΉΝΑΣ", "αθηνας"),
    ("Ёлка и чай", "елка"),
    ("كِتَاب", "كتاب"),
    ("שָׁלוֹם", "שלום"),
    ("東京タワーの夜景", "タワー"),
    ("東京タワーの夜景", "たわー"),
    ("ﾀﾜｰ", "タワー"),
    ("iPhoneで撮影", "iphone 撮"),
    ("풍경사진", "사진"),
    ("सूर्यास्त", "सूर्य"),
    ("Ｗｉｄｅ １２", "wide 12"),
    ("🌅 at sea", "🌅"),
    ("l'été", "ete"),
    ("Été", "l'été"),
    ("१२ مارس ٣", "12 3"),
    # joiners
    ("Wi-Fi, T-Shirt, don't", "wifi tshirt dont"),
    ("wifi", "Wi-Fi"),
    ("don´t", "don’t"),
    ("#GoldenHour", "golden hour"),
    ("goldenhour", "golden_hour"),
    ("2'000 m, 10.000 steps", "2000 10000"),
    ("Hawaiʻi", "hawaii"),
    ("м’ята", "мята"),
    # what is written in several ways, or not at all
    ("תל־אביב", "תל אביב"),
    ('צה"ל', "צהל"),
    ("می‌خواهم", "می خواهم"),
    ("المدينة والبحر في بيروت وحلب", "مدينة بحر حلب"),
    ("مدينة", "المدينة"),
    ("שקיעה בתל אביב", "תל אביב"),
    ("हिन्दी", "हिंदी"),
    ("हिंदी", "हिन्दी"),
    ("ज़िंदगी और चाँद", "जिंदगी चांद"),
    ("スター・ウォーズ", "スターウォーズ"),
    ("𝓢𝓾𝓷𝓼𝓮𝓽", "sunset"),
    ("🩷", "🩷"),  # newer than Python's tables
    # the last letters while they are typed
    *(("서울의 야경", text) for text in ("ㅅ", "서", "성", "서우", "서울", "서울의 야겨")),
    ("とうきょうタワー", "とうきょうt"),
]
NOT_FOUND = [
    *(("東京タワー", "京東"), ("sunset", "set"), ("Meer", "meere"), ("a b", "ab"), ("a--b", "ab")),
    *(("서울", "성울"), ("mail", "e-mail")),
]


@pytest.fixture(scope="module")
def table():
    found = sqlite3.connect(":memory:")
    found.execute("CREATE VIRTUAL TABLE texts USING fts5(words, tokenize='ascii')")
    return found


@pytest.mark.parametrize(("text", "search"), FOUND + NOT_FOUND)
def test_texts_are_found(table, text, search):
    table.execute("DELETE FROM texts")
    table.execute("INSERT INTO texts VALUES (?)", (" ".join(words(text)),))
    found = table.execute(
        "SELECT count(*) FROM texts WHERE words MATCH ?", (match(terms(search)),)
    ).fetchone()
    assert bool(found[0]) is has_all(" ".join(words(text)), terms(search)) is ((text, search) in FOUND)


def test_no_search_text_is_an_invalid_condition(table):
    for text in (
        '"',
        "a AND",
        "NEAR(",
        "*",
        "a-b:c",
        "^x",
        "(",
        "{a}",
        "\u0301",
        "a\u0000b",
        "''",
        "-",
        '"-"',
        "a-*",
    ):
        if wanted := terms(text):
            table.execute("SELECT * FROM texts WHERE words MATCH ?", (match(wanted),)).fetchall()


def test_neighbours_have_one_error():
    found = set(neighbours("hafen"))
    assert {"afen", "jafen", "ahfen", "hafn", "hafne", "haben", "haffen", "hafens"} <= found
    assert "afne" not in found
    assert not correctable(terms("x" * (WORD_MAX + 1))[0]), "a long search text would take seconds"


def test_followed_exact_and_popular_results_come_first(tmp_path):
    network = MediaNetwork()
    ada, bob, eve = (network.sign_up(name) for name in ("ada", "bob", "eve"))
    followed, plain, wrong = (
        network.post(ada, "Hafen"),
        network.post(bob, "Hafen"),
        network.post(bob, "Hafne"),
    )
    popular = network.post(bob, "im Hafen")
    network.post(bob, "#goldenhour")
    network.run(popular, likes.Like(eve, popular))
    network.settle()
    index = open_index(network, tmp_path / "index.db")
    build(network, index)
    found = search(index.tables, ("posts",), "hafen", {ada})["posts"]
    assert [one.id for one in found] == [followed, popular, plain, wrong]
    for text in ("golden hour", "goldne ho", "oldenhour", "jgoldenhour"):
        assert [one.name for one in search(index.tables, ("tags",), text, {ada})["tags"]] == ["goldenhour"], (
            text
        )
    index.close()
