"""The details of photos as lines of text."""

from collections.abc import Sequence

from markupsafe import Markup

from node.features.media.detail_views import FactsView
from node.features.posts.views import MediaView
from node.web.dates import date_time


def fact_lines(media: Sequence[MediaView]) -> list[tuple[int, str]]:
    """Lines such as "Canon EOS R5 · 50 mm · f/1.8 · 1/250 s · ISO 400 · 2024-05-17 18:30", each with the
    number of its photo. What all photos of an album have in common comes first, once, with the number 0."""
    parts_by_photo = {number: _parts(medium.facts) for number, medium in enumerate(media, 1) if medium.facts}
    shared: list[str] = []
    if len(parts_by_photo) == len(media) > 1:
        shared = [
            part
            for part in next(iter(parts_by_photo.values()))
            if all(part in parts for parts in parts_by_photo.values())
        ]
    lines = [(0, shared)]
    lines += [
        (number, [part for part in parts if part not in shared]) for number, parts in parts_by_photo.items()
    ]
    return [(number, Markup(" · ").join(parts)) for number, parts in lines if parts]


def _parts(facts: FactsView) -> list[str]:
    focal_length = f"{facts.focal_length:g} mm" if facts.focal_length else ""
    parts = (
        facts.camera,
        facts.lens,
        focal_length != facts.lens and focal_length,
        facts.aperture and f"f/{facts.aperture:g}",
        facts.shutter_speed and f"{facts.shutter_speed} s",
        facts.iso and f"ISO {facts.iso}",
        facts.film,
        facts.taken and date_time(facts.taken[:16]),
    )
    return [part for part in parts if part]
