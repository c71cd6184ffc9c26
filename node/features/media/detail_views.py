"""The facts and the focal point of a photo as the API shows them; pure."""

import msgspec

from node.social.records import PhotoFacts


class FactsView(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """How a photo was taken; null for what is unknown, or not shown."""

    camera: str | None = None
    lens: str | None = None
    aperture: float | None = None  # the f-number
    shutter_speed: str | None = None  # seconds: "1/250", "0.4", "30"
    iso: int | None = None
    taken: str | None = None  # local time: "2024-05-17T18:30:05", or only the date, month or year
    focal_length: float | None = None  # millimetres
    film: str | None = None  # the film stock


class Focus(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The point that crops must show, in percent from the left and from the top."""

    x: int
    y: int


def facts_view(facts: PhotoFacts | None) -> FactsView | None:
    if facts is None or facts == PhotoFacts(typed=facts.typed):
        return None
    return FactsView(
        facts.camera or None,
        facts.lens or None,
        float(facts.aperture) if facts.aperture else None,
        facts.shutter_speed or None,
        facts.iso or None,
        facts.taken or None,
        float(facts.focal_length) if facts.focal_length else None,
        facts.film or None,
    )


def focus_view(focus: tuple[int, int] | None) -> Focus | None:
    return Focus(*focus) if focus else None
