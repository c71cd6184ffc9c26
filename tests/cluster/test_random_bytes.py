"""Random bytes for commands never repeat."""

from cluster.random_bytes import STOCK_BYTES, RandomBytes


def test_all_bytes_are_new_also_across_refills():
    source = RandomBytes()
    taken = [source.take(48) for _ in range(STOCK_BYTES // 10)]
    assert {len(piece) for piece in taken} == {48}
    assert len({piece[at : at + 16] for piece in taken for at in (0, 16, 32)}) == 3 * len(taken)
