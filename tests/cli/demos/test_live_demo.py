"""The matches of `heliograph demo --live`, and its check for lost, repeated and disordered events."""

from cli.demos.matches import SPORTS, Check, Match


def test_the_events_of_a_match_are_numbered():
    match = Match(SPORTS[0], 1, 7)
    events = [one for _ in range(400) for one in match.play(20, 1.0)]
    assert [one["value"]["n"] for one in events] == list(range(1, match.written + 1))
    assert {one["key"] for one in events} == {"match-01"}
    texts = [one["value"]["text"] for one in events if "text" in one["value"]]
    assert "Final whistle" in texts and len(texts) < len(events) / 20


def test_no_team_plays_two_matches_at_once():
    for at, sport in enumerate(SPORTS):
        matches = [Match(sport, number, 100 * at + number) for number in range(1, 33)]
        titles = [next(match.play(1, 0.1))["value"]["title"] for match in matches]
        assert len({team for title in titles for team in title.split(" – ")}) == 64


def test_the_check_counts_each_kind_of_error():
    check = Check()
    for number in (1, 2, 5, 3, 5, 6):
        check.take("a", number)
    assert (check.read, check.repeated, check.disordered) == (6, 1, 1)
    assert check.lost({"a": 8, "b": 2}) == 5  # 4, 7, 8, and both of the other match
