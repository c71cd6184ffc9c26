"""Recent changes: a feed finds exactly the changes of its authors, or learns that it is too far behind."""

from hypothesis import given
from hypothesis import strategies as st

from node.features.feeds.merge import place
from node.features.feeds.recent_changes import TAKEN_MAX, RecentChanges

AUTHORS = range(6)


def id_bytes(author):
    return author.to_bytes(8, "big")


@given(
    st.lists(st.lists(st.sampled_from(AUTHORS), min_size=1, max_size=30), max_size=6),
    st.sets(st.sampled_from(AUTHORS)),
    st.integers(0, 60),
)
def test_changes_since_a_number_equal_a_filtered_list(batches, followed, number):
    recent, every = RecentChanges(20), []
    for authors in batches:
        batch = [place(1000 + len(every) + at, 0, author) for at, author in enumerate(authors)]
        recent.add(batch)
        every += batch
        assert recent.next == len(every)
        assert len(recent) <= 20
    found = recent.since(number, {id_bytes(author) for author in followed})
    if found is None:
        assert number < len(every) - len(recent)
    else:
        assert found == [one for one in every[number:] if int.from_bytes(one[16:], "big") in followed]


def test_too_many_changes_for_one_feed_are_not_returned():
    recent = RecentChanges(2 * TAKEN_MAX)
    recent.add([place(1 + at, 0, 1) for at in range(TAKEN_MAX + 1)])
    assert recent.since(0, {id_bytes(1)}) is None
    assert len(recent.since(1, {id_bytes(1)})) == TAKEN_MAX
    assert recent.since(0, {id_bytes(2)}) == []


def test_cleared_changes_are_no_longer_known():
    recent = RecentChanges(10)
    recent.add([place(1, 0, 1)])
    recent.clear()
    assert recent.since(0, {id_bytes(1)}) is None
    recent.add([place(2, 0, 1)])
    assert recent.since(1, {id_bytes(1)}) == [place(2, 0, 1)]
