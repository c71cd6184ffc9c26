"""Servers, their rules and the steps of a check, as the API shows them."""

from typing import Literal, Self

import msgspec

RuleLevel = Literal["allow", "limit", "block", "none"]


class RuleView(msgspec.Struct, frozen=True):
    domain: str
    level: str
    rejects_media: bool
    rejects_reports: bool
    comment: str


class ServerView(msgspec.Struct):
    host: str
    level: str  # what applies to it, by a rule or by the mode
    accounts: int = 0  # that are stored here
    followers: int = 0  # follows of members by its accounts, which a block suspends
    followed: int = 0  # follows of its accounts by members
    last_success_at: str | None = None  # of a delivery
    last_error_at: str | None = None
    last_error: str = ""
    lag_s: float = 0.0  # the age of the oldest activity that it has not accepted yet
    # The node that answers knows these only of its own requests.
    last_received_at: str | None = None
    last_dropped_at: str | None = None
    last_dropped: str = ""  # why an activity had no effect


class Servers(msgspec.Struct, frozen=True):
    servers: tuple[ServerView, ...]  # those that lag first, then by their follows
    count: int  # of all that match


class Rules(msgspec.Struct, frozen=True):
    rules: tuple[RuleView, ...]


class RulesImported(msgspec.Struct, frozen=True):
    count: int
    skipped: tuple[str, ...]  # columns and lines, each with the reason


class Step(msgspec.Struct, frozen=True):
    name: str
    ok: bool
    detail: str


class Check(msgspec.Struct, frozen=True):
    ok: bool
    steps: tuple[Step, ...]


class Remark(str):
    """Why a part of a pasted list was skipped, or the list refused: the API's text, and what pages need for
    theirs, which is `federation_remark_CODE`."""

    code: str
    name: str  # the cell or column that it is about
    line: int

    def __new__(cls, detail: str, code: str, name: str = "", line: int = 0) -> Self:
        remark = super().__new__(cls, detail)
        remark.code, remark.name, remark.line = code, name, line
        return remark
