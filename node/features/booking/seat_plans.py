"""The table of an event's seats, as HTML; pure.

Each seat is a checkbox, so that people can choose seats without scripts. In a rush, many people get the same
table, so it is kept until a seat changes.
"""

from functools import lru_cache
from typing import Final

from markupsafe import escape

from node.features.booking.views import BLOCKED, FREE, GAP, SeatRow
from node.web.i18n import Words
from node.web.packing import Piece

PLANS_KEPT: Final = 16  # up to 1 MB each, for 10,000 seats
WIDE: Final = 14  # places in a row that fit next to each other on a phone


@lru_cache(PLANS_KEPT)
def plan_piece(plan: tuple[SeatRow, ...], t: Words, blocks: bool = False) -> Piece:
    """Return the table. With `blocks`, an organiser chooses the seats that nobody can book, instead of free
    ones."""
    taken = f', {escape(t("booking_seat_taken"))}" data-state="taken" disabled>'
    endings = {FREE: '">', BLOCKED: '" checked>' if blocks else taken}
    parts = [f'<table class="plan{" big" if max(len(row.seats) for row in plan) > WIDE else ""}">']
    parts.append(f'<caption class="unseen">{escape(t("booking_plan"))}</caption>')
    for row in plan:
        label = escape(row.label)
        head = f'<td><label class="seat"><input type="checkbox" name="seat {label}/'
        parts.append(f'<tr><th scope="row">{label}</th>')
        for seat, state in zip(row.seats, row.states, strict=True):
            if state == GAP:
                parts.append("<td></td>")
                continue
            number = escape(seat)
            name = escape(t("booking_seat", row=row.label, seat=seat))
            parts.append(f'{head}{number}" aria-label="{name}{endings.get(state, taken)}')
            parts.append(f'<i aria-hidden="true">{number}</i></label></td>')
        parts.append("</tr>")
    parts.append("</table>")
    return Piece("".join(parts).encode())
