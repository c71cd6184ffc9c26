"""Reports an entry without revealing its author to the reporter."""

from node.features.contests.access import ContestAccess
from node.features.contests.report_commands import EntryReported, ReportEntry
from node.features.contests.rows import ContestEntry
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.entry_photos import EntryTexts
from node.social.visibility import NOBODY
from storage.ids import partition_of


def require_reporter(access: ContestAccess, entry: ContestEntry) -> int:
    """Return the judge or the member. Raises Problem unauthenticated, forbidden."""
    if access.judge is not None:
        return access.judge.id
    if access.user == NOBODY:
        raise Problem("unauthenticated", "sign in to report an entry")
    if access.user == entry.author:
        raise Problem("forbidden", "this entry is your own; withdraw it instead")
    return access.user


async def report_entry(
    caller: Caller, access: ContestAccess, entry_id: int, entry: ContestEntry, category: str, text: str
) -> None:
    """The reporter must see the entry. Raises Problem, Refused."""
    by, database = require_reporter(access, entry), caller.node.database
    texts = EntryTexts(entry.title, entry.description)
    report = EntryReported(by, access.judge is not None, entry.photo.post, texts, category, text)
    # The token of `caller.do` would name the message to the author's partition.
    executed = await database.do(partition_of(by), ReportEntry(entry_id, report), by=by, retry=caller.retry)
    caller.wrote(f"{executed.partition}:{executed.index}")
    caller.node.audit.note_report("report", "", f"entry {category}")  # The author may be a secret.
    await database.visible(executed.partition)
