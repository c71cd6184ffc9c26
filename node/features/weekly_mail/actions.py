"""Turns the weekly mail on and off."""

from node.features.mail.mailer import Mailer
from node.features.weekly_mail.commands import StartWeeklyMail, StopWeeklyMail
from node.features.weekly_mail.unsubscribe_links import user_of
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from storage.ids import partition_of


async def choose(caller: Caller, *, enabled: bool, language: str) -> None:
    """An empty `language` keeps the present one. Raises `conflict` if no mail could be sent."""
    mailer = caller.node.get(Mailer)
    if not enabled:
        await caller.do(caller.home, StopWeeklyMail(caller.user), grows=False)
    elif mailer.is_configured:
        language = language and mailer.language(language, None)
        await caller.do(caller.home, StartWeeklyMail(caller.user, language))
    else:
        raise Problem("conflict", "this site sends no mail; ask its admins to set up a mail server")
    await caller.node.database.require_visible(caller.home)


async def unsubscribe(caller: Caller, token: str) -> None:
    """Turn off the mail of the member whom the token names. The caller need not be signed in."""
    user = user_of(caller.node.signer, token)
    await caller.do(partition_of(user), StopWeeklyMail(user), grows=False)
    await caller.node.database.visible(partition_of(user))
