"""Forbidden words are found in disguise, and similar harmless words are not."""

import time

import pytest

from node.features.checks.words import WordFilter, readings


def finds(entry, text):
    return bool(list(WordFilter([(entry, True)]).find(text)))


@pytest.mark.parametrize(
    "text",
    [
        *("bad", "BAD", "so,bad!", "b.a.d", "b-a-d", "b a d", "b*a*d", "b4d", "b@d", "bád", "b\u0430d"),
        *("ba\u200bd", "ba\u00add", "\uff42\uff41\uff44", "\U0001d41b\U0001d41a\U0001d41d", "a bad-tempered"),
        *("(bad)", "#bad", "bad\u0301", "_bad_", "bad."),
    ],
)
def test_disguised_words_are_found(text):
    assert finds("bad", text)


@pytest.mark.parametrize("text", ["badly", "a badge", "bed", "ba d", "b a", "", "bald", "13 4 13"])
def test_other_words_are_not_found(text):
    assert not finds("bad", text)


def test_repeated_letters():
    assert finds("bad", "BAAAAD") and finds("bad", "b444d") and finds("balloon", "ballooooon")
    assert finds("Schifffahrt", "schifffahrt")
    assert not finds("bad", "baad")


def test_phrases_and_wildcards():
    assert finds("two words", "these are Two\n words") and finds("two words", "two-words")
    assert not finds("two words", "two other words") and not finds("two words", "two wordsmiths")
    assert finds("spam*", "spammers") and not finds("spam*", "antispam")
    assert finds("*spam", "antispam") and not finds("*spam", "spammers")
    assert finds("*spam*", "antispammers") and finds("c?t", "a cut") and not finds("c?t", "ct")
    assert finds("buy * now", "buy this now") and not finds("buy * now", "buy now")


def test_entries_in_other_scripts():
    assert finds("Müll", "MULL") and finds("straße", "STRASSE")
    assert finds("мат", "это мат") and finds("мат", "м.а.т")
    assert finds("мат", "это маt")  # with a Latin t
    assert not finds("pot", "полный рот")
    assert finds("*垃圾*", "这是垃圾邮件")
    assert finds("🖕", "well 🖕🏽 you")


def test_numbers_stay_numbers():
    assert finds("1488", "in 1488") and not finds("is", "in 15 years")


def test_all_entries_of_a_text_are_found():
    found = WordFilter([("one", 1), ("two", 2), ("th*", 3), ("🖕", 4)]).find("three two 🖕 one")
    assert set(found) == {1, 2, 3, 4}


@pytest.mark.parametrize("text", ["1" * 20_000, "ab" * 10_000 + " c", "ab" * 10_000])
def test_long_words_take_no_longer_than_others(text):
    began = time.process_time()
    assert finds("*a*b*a*c", text) is False
    assert time.process_time() - began < 2, "it took minutes"


def test_a_long_text_has_few_readings():
    assert len(readings("a long text without signs " * 100)) == 1
    assert len(readings("1 long tеxt, with: signs " * 100)) <= 27
