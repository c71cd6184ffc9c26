"""Pages that are joined from compressed pieces."""

import gzip
import zlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from node.web.packing import Piece, gzipped, plain

PARTS = st.lists(st.tuples(st.booleans(), st.binary(max_size=70_000)), max_size=8)


@given(PARTS)
def test_compressed_and_uncompressed_pages_have_the_same_bytes(parts):
    made = [Piece(data) if is_piece else data for is_piece, data in parts]
    whole = b"".join(data for _, data in parts)
    for _ in range(2):  # pieces are compressed the first time and then cached
        assert gzip.decompress(gzipped(made)) == whole == plain(made)


def test_a_joined_page_is_a_single_gzip_member():
    unpacked = zlib.decompressobj(wbits=31)
    member = gzipped([b"a" * 5000, Piece(b"b" * 5000)])
    assert unpacked.decompress(member + b"more") == b"a" * 5000 + b"b" * 5000
    assert unpacked.eof and unpacked.unused_data == b"more"


def test_decompression_detects_a_damaged_piece():
    whole = bytearray(gzipped([Piece(b"hello" * 100)]))
    whole[-8] ^= 1
    with pytest.raises(gzip.BadGzipFile):
        gzip.decompress(bytes(whole))
