"""Adjusts a site's own accent colour to each theme, and writes the style sheet with the results; pure.

Links have this colour, so it needs the contrast of text (WCAG 2.2, 1.4.3). It keeps its hue and saturation,
and becomes only as much darker or lighter as necessary.
"""

from colorsys import hls_to_rgb, rgb_to_hls
from functools import lru_cache
from typing import Final, Literal

Theme = Literal["light", "dark"]

CONTRAST_MIN: Final = 4.5
STEPS: Final = 100  # from the chosen colour to black or white
# The backgrounds `--paper` and `--sunk` of `style.css`. `--raised` gives more contrast than `--sunk`.
PAPER: Final = {"light": "#faf8f4", "dark": "#141210"}
SUNK: Final = {"light": "#f0ece4", "dark": "#262220"}
TINT_SHARE: Final = 0.12  # of the accent in tinted backgrounds, such as that of the reader's own messages


@lru_cache(maxsize=16)
def readable_accent(accent: str, theme: Theme) -> str:
    """Return the nearest colour that is readable on all backgrounds of the theme. Colours are `#rrggbb`."""
    chosen, paper, sunk = (bytes.fromhex(text[1:]) for text in (accent, PAPER[theme], SUNK[theme]))
    hue, lightness, saturation = rgb_to_hls(*(level / 255 for level in chosen))
    distance = 1 - lightness if theme == "dark" else -lightness
    for step in range(STEPS + 1):
        levels = hls_to_rgb(hue, lightness + distance * step / STEPS, saturation)
        colour = bytes(round(255 * level) for level in levels)
        tint = bytes(round(p + (c - p) * TINT_SHARE) for p, c in zip(paper, colour, strict=True))
        if min(_contrast(colour, sunk), _contrast(colour, tint)) >= CONTRAST_MIN:
            break
    return f"#{colour.hex()}"


def style_sheet(accent: str) -> str:
    """Return the rules that replace the accent of `style.css`. Pages may contain no inline style."""
    dark = f"{{ --accent: {readable_accent(accent, 'dark')}; --accent-ink: {PAPER['dark']}; }}"
    return (
        f":root {{ --accent: {readable_accent(accent, 'light')}; }}\n"
        f':root[data-theme="dark"] {dark}\n'
        f'@media (prefers-color-scheme: dark) {{ :root:not([data-theme="light"]) {dark} }}\n'
    )


def _contrast(colour: bytes, background: bytes) -> float:
    darker, lighter = sorted(map(_luminance, (colour, background)))
    return (lighter + 0.05) / (darker + 0.05)


def _luminance(colour: bytes) -> float:
    shares = (level / 255 for level in colour)
    red, green, blue = (s / 12.92 if s <= 0.04045 else ((s + 0.055) / 1.055) ** 2.4 for s in shares)
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue
