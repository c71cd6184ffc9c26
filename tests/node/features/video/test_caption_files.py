"""Captions as people save them."""

import time

import pytest

from node.features.video.caption_files import MARKUP_MAX, as_webvtt
from node.features.video.webvtt import InvalidCaptions

SRT = """1
00:00:01,000 --> 00:00:02,500
Grüße & <i>Küsse</i>

2
00:01:03,5 --> 01:00:04,000  X1:10 X2:20
{\\an8}<font color="red">1 < 2</font>

2024
"""
VTT = """WEBVTT

00:00:01.000 --> 00:00:02.500
Grüße &amp; <i>Küsse</i>

00:01:03.500 --> 01:00:04.000
1 &lt; 2
2024
"""


@pytest.mark.parametrize("ends", ["\n", "\r\n", "\r"], ids=repr)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
def test_srt_files_are_converted(ends, encoding):
    assert as_webvtt(SRT.replace("\n", ends).encode(encoding), "de").decode() == VTT


def test_the_language_tells_the_old_encoding():
    for language, text, encoding in (("pl", "Zażółć gęślą jaźń", "cp1250"), ("ru-RU", "Привет", "cp1251")):
        srt = f"00:01,000 --> 00:02,000\n{text}".encode(encoding)
        assert as_webvtt(srt, language).decode().endswith(f"00:00:01.000 --> 00:00:02.000\n{text}\n")


ONE, TWO = "00:00:01.000 --> 00:00:02.000", "00:00:03.000 --> 00:00:04.000"
CLEAN = f"WEBVTT\n\n{ONE}\nHi\n\n{TWO}\nHo\n"


@pytest.mark.parametrize(
    "text",
    [
        f"1\n{ONE}\nHi\n\n2\n{TWO}\nHo\n".replace("\n", "\r\r\n"),
        f"1\n{ONE}\nHi\n\n2\n{TWO}\nHo\n".replace("\n", "\n\n"),
        f"1\n{ONE}\nHi\n{TWO}\nHo",
        f"{ONE}\nHi\n\n2\n{TWO}\nHo",
        f"1\n{ONE}\nHi\n2\n{TWO}\nHo\n\x1a",
        f"1\n{ONE}\n\nHi\n \n\ufeff1\n\n{TWO}\nHo",
        *(CLEAN.replace("\n", end) for end in ("\r\r\n", "\r", "\n\n")),
        f"\n \nWEBVTT\n\n{ONE}\nHi\n \nNOTE ask Anna\nfirst\n\n{TWO}\nHo",
        "WEBVTT\n\n0:0:1.0 --> 0:0:2.0\nHi\n\n00:00:03,000-->00:00:04\nHo",
    ],
)
def test_untidy_files_keep_their_captions(text):
    assert as_webvtt(text.encode(), "en").decode() == CLEAN


@pytest.mark.parametrize("head", ["", "WEBVTT\n\n"])
@pytest.mark.parametrize(
    "times",
    [
        "00:00:03,000 --> 00:00:04,1000",
        "00:00:O3,000 --> 00:00:04,000",
        "00:00:03:000 --> 00:00:04:000",
        "00:00:03,000 –> 00:00:04,000",
        "00:00:03,000 - 00:00:04,000",
        "00:00:03,000 -->",
        "00:00:05,000 --> 00:00:04,000",
    ],
)
def test_mistyped_times_are_refused_with_their_line(head, times):
    with pytest.raises(InvalidCaptions, match=f"line {8 if head else 6}:"):
        as_webvtt(f"{head}1\n{ONE}\nHi\n\n2\n{times}\nHo\n".encode(), "en")


@pytest.mark.parametrize("text", ["42", "10:30", "10:30 - 11:00 Breakfast", "NOTE this", "It took 1:02:03"])
def test_captions_may_look_like_numbers_and_times(text):
    assert f"{ONE}\n{text}\n" in as_webvtt(f"1\n{ONE}\n{text}\n\n2\n{TWO}\nHo".encode(), "en").decode()


@pytest.mark.parametrize("head", ["", "WEBVTT\n\n"])
def test_tags_are_understood_in_any_spelling(head):
    made = as_webvtt(f"{head}{ONE}\n<I>Hi</I><BR/>{{b}}Ho{{/b}}\\N<em>Ha</em>".encode(), "en")
    assert made.decode().endswith(f"{ONE}\n<i>Hi</i>\n<b>Ho</b>\n<i>Ha</i>\n")


def test_webvtt_stays_as_it_is_except_for_comments():
    plain = b"WEBVTT\r\n\r\nSTYLE\r\n::cue { color: red }\r\n\r\n00:01.000 --> 00:02.000\r\nNOTE this\r\n"
    assert as_webvtt(plain, "en") == plain
    commented = "\ufeffWEBVTT - by Anna\n\nNOTE\nAnna, +49 30 1234\n\n00:01.000 --> 00:02.000\nHi\n"
    assert as_webvtt(commented.encode(), "en") == b"WEBVTT\n\n00:01.000 --> 00:02.000\nHi\n"


def test_webvtt_may_have_the_encodings_of_other_captions():
    text = "WEBVTT\n\n00:01.000 --> 00:02.000\nGrüße\n"
    for encoding in ("utf-8-sig", "utf-16", "cp1252"):
        assert as_webvtt(text.encode(encoding), "de").decode() == text


@pytest.mark.parametrize(
    "before", ["", "Kind: captions\nLanguage: en\n", "\nNOTE by Anna\n", "\n\nNOTE\nAnna\n"]
)
def test_the_first_caption_needs_no_empty_line_before_it(before):
    rest = "00:01.000 --> 00:02.000\nHi\n\n00:03.000 --> 00:04.000\nHo\n"
    assert as_webvtt(f"WEBVTT\n{before}{rest}".encode(), "en").decode() == f"WEBVTT\n\n{rest}"


@pytest.mark.parametrize(
    "text",
    [
        "We use the GPS (Global Positioning System)",
        "Switch on GPS: it helps",
        "GPS: 5 tips",
        "Latitude: 5 degrees north",
    ],
)
def test_captions_may_be_about_places(text):
    assert text in as_webvtt(f"1\n00:00:00,000 --> 00:00:01,000\n{text}".encode(), "en").decode()


LONG = 1_000_000


@pytest.mark.slow
@pytest.mark.parametrize(
    "part",
    [
        "<font ",
        "</font",
        "{\\",
        "&#" + "9" * 5000,
        "&amp",
        " ",
        "\t-->",
        "00:01 ",
        "GPS ",
        "GPS: ",
        "latitude ",
        "WEBVTT",
    ],
)
def test_large_lines_take_no_longer_than_others(part):
    line = part * (min(LONG // len(part), MARKUP_MAX if set(part) & set("<{&") else LONG))
    began = time.process_time()
    for head in (
        "1\n00:00:00,000 --> 00:00:01,000\n",
        "WEBVTT\n\n00:01.000 --> 00:02.000\n",
        "WEBVTT\nNOTE ",
    ):
        as_webvtt(f"{head}{line}\nHi\n".encode(), "en")
    assert time.process_time() - began < 10, "it took minutes"


@pytest.mark.parametrize(
    ("data", "why"),
    [
        (b"", "empty"),
        pytest.param(b"0:1 --> 0:2\n" + b"a\n" * 60_000, "60,000 lines", id="long"),
        pytest.param(b"0:1 --> 0:2\n" + b"<b>&" * 50_001, "100,000 tags", id="markup"),
        (b"Dear Anna,", "first line"),
        (b"1\n00:00:02,000 --> 00:00:01,000\nHi", "ends after its beginning"),
        (b"WEBVTT\n\n1 --> 2\nHi", "no line with times"),
        ("Grüße aus Köln".encode("cp1252"), "UTF-8"),
        (b"1\n00:00:00,000 --> 00:00:01,000\nGPS (13.3777, 52.5163, 20)", "a drone's flight"),
        (b"1\n00:00:00,000 --> 00:00:01,000\nGPS(-8,53,16) BAROMETER:1.9", "a drone's flight"),
        ("1\n00:00:00,000 --> 00:00:01,000\nGPS: N 52° 30′".encode(), "a drone's flight"),
        (b"1\n00:00:00,000 --> 00:00:01,000\n[iso: 100] [latitude: 52.5163]", "a drone's flight"),
    ],
)
def test_other_files_are_refused_with_the_reason(data, why):
    with pytest.raises(InvalidCaptions, match=why):
        as_webvtt(data, "ja")


FIRST, SECOND = "00:00:01.000 --> 00:00:02.000", "00:00:03.000 --> 00:00:04.000"


@pytest.mark.parametrize(
    "text",
    [
        f"1\n{FIRST} A < B\n\n2\n{SECOND} C\n",
        f"1\n{FIRST}\nA < B\n\n2\n\n\n{SECOND}\n<00:00:03.500>C\n\n3\n",
        f"WEBVTT\n\n{FIRST}\n{{\\an8}}A < B\n\nNOTE private\n\nand more\n\n{SECOND}\nC\n",
    ],
)
def test_captions_have_their_whole_text_and_nothing_else(text):
    assert as_webvtt(text.encode(), "en").decode() == f"WEBVTT\n\n{FIRST}\nA &lt; B\n\n{SECOND}\nC\n"


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (f"1\n{FIRST}\nA\n\n2\nB\n", 6),
        (f"1\n{FIRST}\nA\n\n2\n00:00:03 - 00:00:04\nB\n", 6),
        (f"WEBVTT\n\n1.0 --> 2.5\nA\n\n{SECOND}\nB\n", 3),
    ],
)
def test_a_caption_without_usable_times_is_refused_with_its_line(text, line):
    with pytest.raises(InvalidCaptions, match=f"line {line}:"):
        as_webvtt(text.encode(), "en")
