"""The index finds every hash that is similar enough, and no other."""

import random

import pytest

from node.images.hash_index import KINDS, HashIndex, InvalidIndex, build
from node.images.pdq import DISTANCE_MAX

COUNT = 3000


def flipped(digest, bits, chance):
    value = int.from_bytes(digest, "big")
    for bit in chance.sample(range(8 * len(digest)), bits):
        value ^= 1 << bit
    return value.to_bytes(len(digest), "big")


@pytest.fixture(scope="module")
def digests():
    chance = random.Random(1)
    return {kind: sorted(chance.randbytes(size) for _ in range(COUNT)) for kind, size in KINDS.items()}


@pytest.fixture(scope="module")
def index(digests):
    return HashIndex(b"".join(build({kind: b"".join(found) for kind, found in digests.items()})))


@pytest.mark.slow
def test_exact_digests_are_found(index, digests):
    chance = random.Random(2)
    for kind, found in digests.items():
        assert index.counts[kind] == COUNT
        assert all(index.has(kind, one) for one in (found[0], found[-1], *chance.sample(found, 50)))
        assert not any(index.has(kind, flipped(one, 1, chance)) for one in chance.sample(found, 50))


@pytest.mark.slow
def test_all_similar_hashes_are_found(index, digests):
    chance = random.Random(3)
    for distance in (0, 1, 16, DISTANCE_MAX):
        for one in chance.sample(digests["pdq"], 100):
            near = index.nearest((chance.randbytes(32), flipped(one, distance, chance)), DISTANCE_MAX)
            assert near == (distance, one, 1)


def test_less_similar_hashes_are_not_found(index, digests):
    chance = random.Random(4)
    for one in chance.sample(digests["pdq"], 100):
        assert index.nearest((flipped(one, DISTANCE_MAX + 1, chance),), DISTANCE_MAX) is None


def test_lists_without_perceptual_hashes_have_no_tables(digests):
    small = b"".join(build({"md5": digests["md5"][0]}))
    assert len(small) < 100
    assert HashIndex(small).has("md5", digests["md5"][0])
    assert HashIndex(small).nearest((bytes(32),), DISTANCE_MAX) is None


@pytest.mark.slow
def test_damaged_files_are_rejected():
    whole = b"".join(build({"pdq": bytes(range(32))}))
    for data in (b"", whole[:20], whole[:-8], b"x" + whole[1:], whole[:1000]):
        with pytest.raises(InvalidIndex):
            HashIndex(data)
