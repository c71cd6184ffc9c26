"""Text files in common encodings are read; others are rejected with the reason."""

from io import BytesIO

import pytest

from node.runtime.text_input import NotText, decode, first_line

TEXT = "Schönes Licht, ありがとう 🌅\r\n"
MARKED = ("utf-8-sig", "utf-16", "utf-32")


@pytest.mark.parametrize("encoding", [*MARKED, "utf-8"])
def test_utf8_and_text_with_a_byte_order_mark_are_read(encoding):
    assert decode(TEXT.encode(encoding)) == TEXT
    assert first_line(BytesIO(TEXT.encode(encoding) + "zwei".encode(encoding))) == TEXT[:-2]


def test_big_endian_text_with_a_byte_order_mark_is_read():
    assert decode(b"\xfe\xff" + TEXT.encode("utf-16-be")) == TEXT
    assert decode(b"\0\0\xfe\xff" + TEXT.encode("utf-32-be")) == TEXT


def test_a_line_feed_byte_within_a_character_does_not_end_the_line():
    assert first_line(BytesIO("ĊਅȊ\r\nx".encode("utf-16"))) == "ĊਅȊ"


@pytest.mark.parametrize("encoding", ["windows-1252", "ISO-8859-1", "cp1251", "utf-16-le", "utf-16-be"])
def test_a_declared_encoding_is_used(encoding):
    text = "Привет" if encoding == "cp1251" else "Schönes Licht"
    assert decode(text.encode(encoding), encoding) == text


def test_utf8_is_read_despite_a_wrong_declaration():
    assert decode(TEXT.encode(), "iso-8859-1") == TEXT


@pytest.mark.parametrize(
    ("raw", "declared", "words"),
    [
        ("eins\nzwei ö".encode("cp1252"), None, ["line 2", "0xF6", "Windows-1252", "UTF-8"]),
        ("Licht".encode("utf-16-le"), None, ["UTF-16", "UTF-8"]),
        ("Licht".encode("utf-16-be"), None, ["UTF-16", "UTF-8"]),
        (b"\xff\xfe" + b"a", None, ["utf-16"]),
        (b"\xf6", "x-nothing", ["x-nothing", "unknown"]),
        (b"\xf6", "punycode", ["punycode", "unknown"]),
        (b"\xf6", "zip", ["zip", "unknown"]),
        (b"\x81", "latin-1", ["cp1252", "byte 1"]),
    ],
)
def test_text_that_cannot_be_decoded_is_rejected_with_the_reason(raw, declared, words):
    with pytest.raises(NotText) as caught:
        decode(raw, declared)
    for word in words:
        assert word in str(caught.value)
