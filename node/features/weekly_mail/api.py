"""The setting of the weekly mail."""

from typing import Annotated, Final

import msgspec

from node.features.mail.mailer import Mailer
from node.features.weekly_mail import actions
from node.features.weekly_mail.views import WeeklyMailView, view_weekly_mail
from node.http.problems import Body
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from storage.rows import Reader

PATH: Final = "/v1/notifications/weekly-mail"

routes = Routes("notifications")


class WeeklyMailChoice(Body, frozen=True):
    """Without `language`, it stays as it is; at first, it is that of your other mails."""

    enabled: bool
    language: Annotated[str, msgspec.Meta(max_length=20)] = ""


@routes.add("GET", PATH, "Whether you get the weekly mail", answers={200: WeeklyMailView})
def show_weekly_mail(rows: Reader, mailer: Mailer, viewer: int) -> Response:
    return render(view_weekly_mail(rows, mailer, viewer))


@routes.add(
    "PUT", PATH, "Turn the weekly mail on or off", body=WeeklyMailChoice, answers={200: WeeklyMailView},
    problems=("conflict",),
)  # fmt: skip
async def put_weekly_mail(caller: Caller, mailer: Mailer, body: WeeklyMailChoice) -> Response:
    await actions.choose(caller, enabled=body.enabled, language=body.language)
    with caller.node.database.read() as rows:
        return render(view_weekly_mail(rows, mailer, caller.user))
