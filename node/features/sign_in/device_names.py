"""Names of devices for the list of a user's sessions, from `User-Agent`: `Firefox · Linux`.

The header is a list of lies for old servers, so the first known word counts, the rarer one first.
"""

from typing import Final

PROGRAMS: Final = (
    ("Edg", "Edge"), ("OPR/", "Opera"), ("Vivaldi/", "Vivaldi"), ("SamsungBrowser/", "Samsung Internet"),
    ("Firefox/", "Firefox"), ("FxiOS/", "Firefox"), ("CriOS/", "Chrome"), ("Chromium/", "Chromium"),
    ("Chrome/", "Chrome"), ("Safari/", "Safari"), ("heliograph/", "heliograph"),
)  # fmt: skip
SYSTEMS: Final = (
    ("iPhone", "iPhone"), ("iPad", "iPad"), ("Android", "Android"), ("Windows", "Windows"),
    ("Mac OS X", "macOS"), ("CrOS", "ChromeOS"), ("Linux", "Linux"),
)  # fmt: skip
SEPARATOR: Final = " · "
UNKNOWN_MAX: Final = 40  # characters of a program that is not in the list


def device_name(user_agent: str) -> str:
    """Empty if the client does not tell."""
    program = next((name for word, name in PROGRAMS if word in user_agent), None)
    system = next((name for word, name in SYSTEMS if word in user_agent), None)
    if program is None:
        product = user_agent.partition("/")[0].partition(" ")[0][:UNKNOWN_MAX]
        program = "".join(letter for letter in product if letter.isalnum() or letter in "-_.") or None
    return SEPARATOR.join(filter(None, (program, system)))
