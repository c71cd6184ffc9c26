"""Decides at which age objects change their storage class; pure."""

from typing import Annotated, Final, NamedTuple

import msgspec

from node.buckets.lifecycle_rules import INSTANT_CLASSES

# AWS accepts these only for objects of this age, and keeps objects in them for as long.
SLOW_START_CLASSES: Final = ("STANDARD_IA", "ONEZONE_IA")
SLOW_START_DAYS: Final = 30
NO_CLASS: Final = "NONE"

Days = Annotated[int, msgspec.Meta(ge=0, le=36_500)]
ClassName = Annotated[str, msgspec.Meta(pattern=r"^[A-Za-z0-9_.-]{1,64}\Z")]


class Tiers(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Days are ages of photos. The class `NONE` leaves a tier out."""

    warm_days: Days = 30
    warm_class: ClassName = "STANDARD_IA"
    archive_days: Days = 365
    archive_class: ClassName = "GLACIER_IR"
    small_bytes: Annotated[int, msgspec.Meta(ge=0, le=1 << 40)] = 128 << 10  # colder classes bill this much


class Transition(NamedTuple):
    tier: str
    storage_class: str
    days: int  # since the object's upload


def transitions(tiers: Tiers, after_days: float, *, is_original: bool) -> list[Transition]:
    """Return the steps of an object that was uploaded when its photo was `after_days` old."""
    steps: list[Transition] = []
    for tier, name, age in (
        ("warm", tiers.warm_class, tiers.warm_days),
        ("archive", tiers.archive_class, tiers.archive_days),
    ):
        if name.upper() == NO_CLASS or not (is_original or name in INSTANT_CLASSES):
            continue
        days = max(age - int(after_days), SLOW_START_DAYS if name in SLOW_START_CLASSES else 0)
        if steps and steps[0].storage_class == name:
            continue
        if steps and days < steps[0].days + (
            SLOW_START_DAYS if steps[0].storage_class in SLOW_START_CLASSES else 1
        ):
            steps.clear()  # it would stay warm too briefly
        steps.append(Transition(tier, name, days))
    return steps
