"""HPACK, compared with the package `hpack` on valid, damaged and random blocks."""

import hpack
import pytest
from hpack.huffman import HuffmanEncoder
from hpack.huffman_constants import REQUEST_CODES, REQUEST_CODES_LENGTH
from hpack.huffman_table import decode_huffman
from hypothesis import given
from hypothesis import strategies as st

from node.server.http2 import header_blocks
from node.server.http2.header_blocks import BadBlock, Decoder, encode, unpack

HUFFMAN = HuffmanEncoder(REQUEST_CODES, REQUEST_CODES_LENGTH)
NAMES = st.sampled_from([b":path", b"cookie", b"accept", b"x-a"]) | st.binary(min_size=1, max_size=8)
VALUES = st.sampled_from([b"", b"/", b"a" * 1500, b"b" * 5000]) | st.binary(max_size=200)
BLOCKS = st.lists(
    st.tuples(
        st.lists(st.tuples(NAMES, VALUES, st.booleans()), max_size=90),
        st.booleans(),  # with Huffman codes
        st.none() | st.integers(0, 4096),  # a new size of the table
    ),
    max_size=4,
)


def result(decode, data):
    try:
        return decode(data)
    except (BadBlock, hpack.HPACKError):
        return None


@pytest.mark.slow
@given(BLOCKS, st.integers(0, 10**6), st.binary(max_size=3))
def test_blocks_are_decoded_as_the_library_does(blocks, place, damage):
    encoder, ours, theirs = hpack.Encoder(), Decoder(), hpack.Decoder(max_header_list_size=10**9)
    block = b""
    for fields, huffman, size in blocks:
        if size is not None:
            encoder.header_table_size = size
        block = encoder.encode(fields, huffman)
        assert ours.decode(block) == theirs.decode(block, raw=True) == [field[:2] for field in fields]
    at = place % (len(block) + 1)
    damaged = block[:at] + damage + block[at + 1 :]
    if (decoded := result(ours.decode, damaged)) is not None:  # the library also takes overlong numbers
        assert decoded == theirs.decode(damaged, raw=True)


@given(st.binary(max_size=40), st.text(st.characters(min_codepoint=32, max_codepoint=126)))
def test_huffman_codes_are_decoded_as_the_library_does(data, text):
    assert result(unpack, data) == result(decode_huffman, data)
    for plain in (data, text.encode()):
        codes = HUFFMAN.encode(plain)
        assert unpack(codes) == plain
        assert result(unpack, codes + b"\xff") is None  # padding of a whole byte


def test_all_endings_agree_and_ordinary_text_needs_no_library(monkeypatch):
    for number in range(0, 65536, 37):
        codes = HUFFMAN.encode(b"a" * 32) + number.to_bytes(2)
        assert result(unpack, codes) == result(decode_huffman, codes)
    monkeypatch.delattr(header_blocks, "decode_huffman")
    text = bytes(range(32, 127)).replace(b"\\", b"")
    assert unpack(HUFFMAN.encode(text)) == text


@pytest.mark.parametrize(
    "block", [b"\x80", b"\xbe", b"\xff" + b"\xff" * 9, b"\x3f\xe2\x1f", b"\x82\x20", b"\x00\x05ab", b"\x40"]
)
def test_invalid_blocks_are_refused(block):
    with pytest.raises(BadBlock):
        Decoder().decode(block)


@given(
    st.integers(100, 599),
    st.lists(
        st.tuples(
            st.sampled_from(["Content-Type", "ETag", "www-authenticate", "X-Request-Id", "x" * 200]),
            st.text(st.characters(min_codepoint=32, max_codepoint=255), max_size=400),
        )
    ),
)
def test_the_library_reads_the_blocks_of_responses(status, headers):
    expected = [(name.lower().encode(), value.strip(" ").encode("latin-1")) for name, value in headers]
    decoded = hpack.Decoder(10**9).decode(encode(status, headers), raw=True)
    assert decoded == [(b":status", b"%d" % status), *expected]


@pytest.mark.parametrize("header", [("a", "b\r\nc: d"), ("a", "\0"), ("a\r\nb", "c")])
def test_a_response_has_no_line_breaks(header):
    with pytest.raises(ValueError):
        encode(200, [header])
