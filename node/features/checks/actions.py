"""What admins do with the lists of forbidden pictures and words. Each action is written to the audit log."""

from collections.abc import AsyncIterable

from node.features.checks.forbidden_word_commands import NewWord, PutForbiddenWords, RemoveForbiddenWords
from node.features.checks.picture_lists import Imported
from node.features.checks.site_checks import SiteChecks
from node.runtime.caller import Caller
from node.social.keys import SITE_PARTITION


async def import_hashes(
    caller: Caller, chunks: AsyncIterable[bytes], name: str, category: str, hash_type: str
) -> Imported:
    """Import a file of hashes as a new list, and return its id with the lines that could not be used."""
    caller.require_admin()
    imported = await caller.node.get(SiteChecks).lists.add(chunks, name, category, hash_type, caller.user)
    await caller.audit("import_hashes", name, str(imported.list or "nothing usable"))
    return imported


async def remove_hashes(caller: Caller, list_id: int) -> None:
    caller.require_admin()
    await caller.node.get(SiteChecks).lists.remove(list_id)
    await caller.audit("remove_hashes", str(list_id))


async def put_words(caller: Caller, words: tuple[NewWord, ...]) -> None:
    """Add forbidden words, or change them."""
    caller.require_admin()
    await caller.do(SITE_PARTITION, PutForbiddenWords(caller.user, words))
    await caller.node.database.visible(SITE_PARTITION)
    await caller.audit("put_words", f"{len(words)} words")


async def remove_words(caller: Caller, entries: tuple[str, ...]) -> int:
    """Remove forbidden words, and return how many of them were listed."""
    caller.require_admin()
    removed = await caller.do(SITE_PARTITION, RemoveForbiddenWords(entries), int, grows=False)
    await caller.node.database.visible(SITE_PARTITION)
    await caller.audit("remove_words", f"{removed} words")
    return removed
