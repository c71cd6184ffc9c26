"""The tournament of `heliograph demo --live`: simulated matches, and a check of what readers get; pure.

Each event has the number `n` within its match. So a reader can tell whether events were lost, repeated or
changed places, whatever happened to the nodes.
"""

from collections.abc import Iterator, Mapping
from random import Random
from typing import Any, Final, NamedTuple

TEAMS: Final = (
    *("Accra", "Bergen", "Bilbao", "Cork", "Cusco", "Dakar", "Davos", "Galway", "Ghent", "Graz", "Haifa"),
    *("Hobart", "Izmir", "Kyoto", "Leeds", "Lima", "Lyon", "Malmö", "Mérida", "Nantes", "Osaka", "Porto"),
    *("Quito", "Riga", "Split", "Tartu", "Turin", "Utrecht", "Varna", "Vigo", "Wrocław", "Zagreb"),
)
PLAY_SPEED: Final = 15  # a second of the demo is so many seconds of a match
TOLD: Final = 0.01  # share of the events with a text; the others only have the position of the ball


class Sport(NamedTuple):
    topic: str
    minutes: int
    actions: tuple[tuple[str, int, int], ...]  # a text, the points, and how often it happens


SPORTS: Final = (
    Sport(
        "football", 90,
        (("Shot by {}", 0, 8), ("Corner for {}", 0, 5), ("Free kick for {}", 0, 6), ("Goal for {}!", 1, 1)),
    ),
    Sport(
        "basketball", 40,
        (("Two points for {}", 2, 6), ("Three points for {}", 3, 2), ("Rebound by {}", 0, 6)),
    ),
)  # fmt: skip


class Match:
    """One match after another between two teams."""

    def __init__(self, sport: Sport, number: int, seed: int) -> None:
        self.key = f"match-{number:02}"
        self.written = 0  # events
        self._sport = sport
        self._random = Random(seed)
        # Each town has two teams, and each team plays one match at a time.
        guest = TEAMS[(number + seed // 100 + 5) % len(TEAMS)]
        self._teams = f"{TEAMS[number % len(TEAMS)]} Reds", f"{guest} Blues"
        self._second = self._random.randrange(sport.minutes * 30)  # the matches do not begin together
        self._points = [0, 0]

    def play(self, events: int, seconds: float) -> Iterator[dict[str, Any]]:
        """Records of the next events, in `seconds` of the demo."""
        begin, played, end = self._second, seconds * PLAY_SPEED, self._sport.minutes * 60
        for number in range(1, events + 1):
            if self._second == end:  # the next match begins
                begin, played, self._points = 0, 0.0, [0, 0]
            self._second = min(int(begin + played * number / events), end)
            text = self._happens() if self._random.random() < TOLD else None
            if self._second == end:
                text = "Final whistle"
            self.written += 1
            value = {
                "n": self.written,
                "title": " – ".join(self._teams),
                "score": "{}:{}".format(*self._points),
                "clock": f"{self._second // 60}:{self._second % 60:02}",
                "ball": [self._random.randrange(100), self._random.randrange(60)],
            }
            yield {"key": self.key, "value": {**value, "text": text} if text else value}

    def _happens(self) -> str:
        actions = self._sport.actions
        text, points, _ = self._random.choices(actions, [often for _, _, often in actions])[0]
        team = self._random.randrange(2)
        self._points[team] += points
        return text.format(self._teams[team])


class Check:
    """Compares the events that a reader gets with their numbers."""

    def __init__(self) -> None:
        self.read = self.repeated = self.disordered = 0
        self._last: dict[str, int] = {}  # by match
        self._missing: dict[str, set[int]] = {}

    def take(self, match: str, number: int) -> None:
        self.read += 1
        last, missing = self._last.get(match, 0), self._missing.setdefault(match, set())
        if number > last:
            missing.update(range(last + 1, number))
            self._last[match] = number
        elif number in missing:
            missing.remove(number)
            self.disordered += 1
        else:
            self.repeated += 1

    def lost(self, written: Mapping[str, int]) -> int:
        """Return how many of the events that were `written` have not been read. By match."""
        after = sum(max(0, count - self._last.get(match, 0)) for match, count in written.items())
        return after + sum(map(len, self._missing.values()))
