"""Times that people type into options."""

from datetime import datetime
from typing import Any

import click


class LocalTime(click.ParamType[str]):
    """A time in this machine's time zone, unless it names another. A time that the clocks skip or repeat must
    name its zone."""

    name = "time"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        try:
            time = datetime.fromisoformat(value)
            first, second = (time.replace(fold=fold).astimezone() for fold in (0, 1))
        except (ValueError, OverflowError):
            self.fail(f"{value!r} is not a time such as 2027-01-31T18:00", param, ctx)
        if first != second:
            choices = " or ".join(choice.isoformat(timespec="minutes") for choice in sorted((first, second)))
            self.fail(f"the clocks skip or repeat {value} when they change; write {choices}", param, ctx)
        return first.isoformat()
