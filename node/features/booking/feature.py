"""Installs the routes and pages of booking, and the service that serves requests for seats."""

from node.features.booking import api, log_api, organiser_pages, pages, seats_api
from node.features.booking.agenda_commands import FillAgendas, next_fill_ms
from node.features.booking.rows import BOOKING_ROWS
from node.features.booking.service import BookingService
from node.features.installation import App


def install(app: App) -> None:
    booking = BookingService(app.node.database, app.node.signer, app.partitions)
    app.add(booking)
    app.node.engine.on_rows(booking.rows_changed, BOOKING_ROWS)
    app.node.engine.on_installed(booking.installed)
    holdings = app.node.database.holdings
    holdings.row_listeners.add(booking.requests.others_changed, (BOOKING_ROWS,))
    holdings.reset_listeners.append(lambda _: booking.requests.installed())
    app.run(booking.requests.follow_others)
    app.run(booking.run)
    app.fill(next_fill_ms, FillAgendas())
    app.serve(api.routes, log_api.routes, organiser_pages.routes, pages.routes, seats_api.routes)
