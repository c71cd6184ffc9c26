"""Text stays readable in all colours that admins can choose, in both themes (WCAG 2.2, 1.4.3: 4.5 to 1)."""

import re
from itertools import product

import pytest

from node.images.logos import DARK_PAPER, LIGHT_PAPER
from node.runtime.site_settings import COLOURS
from node.web.accents import PAPER, readable_accent
from node.web.assets import FOLDER

LEAST = 4.5
CSS = (FOLDER / "style.css").read_text()


def variables(selector):
    """The colours that the first rule with exactly this selector sets."""
    rule = re.search(rf"(?:^|[,}}/] ?|\n *){re.escape(selector)}(?:, [^{{]*)? {{(.*?)}}", CSS, re.DOTALL)
    return dict(re.findall(r"(--[\w-]+): (#[0-9a-f]{6})", rule[1]))


def luminance(colour):
    levels = [int(colour[at : at + 2], 16) / 255 for at in (1, 3, 5)]
    linear = [level / 12.92 if level <= 0.04045 else ((level + 0.055) / 1.055) ** 2.4 for level in levels]
    return sum(part * share for part, share in zip(linear, (0.2126, 0.7152, 0.0722), strict=True))


def contrast(one, other):
    darker, lighter = sorted(map(luminance, (one, other)))
    return (lighter + 0.05) / (darker + 0.05)


@pytest.mark.parametrize("theme", ["light", "dark"])
@pytest.mark.parametrize("colours", COLOURS)
def test_the_accent_is_readable(colours, theme):
    found = variables(":root")
    if colours != COLOURS[0]:
        found |= variables(f':root[data-colours="{colours}"]')
    if theme == "dark":
        found |= variables(':root[data-theme="dark"]')
        if colours != COLOURS[0]:
            found |= variables(f':root[data-colours="{colours}"][data-theme="dark"]')
    for ground in ("--paper", "--raised", "--sunk", "--accent-ink"):
        assert contrast(found["--accent"], found[ground]) >= LEAST, ground


@pytest.mark.parametrize(
    ("theme", "selector", "plate"),
    [("light", ":root", LIGHT_PAPER), ("dark", ':root[data-theme="dark"]', DARK_PAPER)],
)
def test_any_accent_becomes_readable_and_a_readable_one_stays(theme, selector, plate):
    palette = variables(selector)
    assert palette["--paper"] == PAPER[theme] == f"#{bytes(plate[:3]).hex()}"
    assert readable_accent(palette["--accent"], theme) == palette["--accent"]
    for levels in product(range(0, 256, 51), repeat=3):
        accent = readable_accent(f"#{bytes(levels).hex()}", theme)
        for ground in ("--paper", "--raised", "--sunk"):
            assert contrast(accent, palette[ground]) >= LEAST, (levels, ground)


def test_the_dark_theme_of_the_system_has_the_same_colours():
    for colours in COLOURS[1:]:
        chosen = variables(f':root[data-colours="{colours}"][data-theme="dark"]')
        assert len(chosen) == 2
        assert variables(f':root[data-colours="{colours}"]:not([data-theme="light"])') == chosen
