"""The tokens of judges' links. They are signed, so nothing in the database lets anybody judge."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.contests.access import ContestAccess, require_judge
from node.runtime.account_links import last_part
from node.runtime.tokens import Signer, TokenError
from storage.ids import IdError, parse_id, time_of
from storage.rows import Reader

_PURPOSE: Final = "judge link"


def judge_token(signer: Signer, contest_id: int, link: int) -> str:
    return f"{link}-{signer.sign(_PURPOSE, (str(contest_id), str(link)), 0, time_of(link))}"


def open_link(signer: Signer, rows: Reader, contest_id: int, token: str) -> ContestAccess:
    """Return the contest as its judge. Raises Refused `link_ended`."""
    digits, _, signature = last_part(token).partition("-")
    try:
        link = parse_id(digits)
        signer.verify(_PURPOSE, (str(contest_id), digits), 0, signature, -1, time_of(link))
    except (TokenError, IdError):
        raise Refused("link_ended", "there is no such link") from None
    return require_judge(rows, contest_id, link)
