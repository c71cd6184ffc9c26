"""Since when a node leads, after changes of the leader and pauses of the node."""

from node.features.topics.group_sweeper import GAP_MS, Leaderships

START = 1_800_000_000_000


def test_members_get_their_time_again_after_anything_that_kept_them_from_renewing():
    terms = {1: 5, 2: None}
    leads = Leaderships(terms.get)
    since = []
    for now, change in (
        (START, {}),
        (START + 1000, {2: 7}),  # wins an election
        (START + 2000, {1: 6}),  # loses and wins another one between two checks
        (START + 3000, {}),
        (START + 3000 + GAP_MS, {}),  # was suspended
        (START, {}),  # the clock was set back
    ):
        terms.update(change)
        leads.look((1, 2), now)
        since.append([leads.since_ms(partition) - START for partition in (1, 2)])
    late = 3000 + GAP_MS
    assert since == [[0, 0], [0, 1000], [2000, 1000], [2000, 1000], [late, late], [0, 0]]
