"""Compares texts with the site's forbidden words before they are published."""

from collections.abc import Iterable
from typing import Final

import trio
from msgspec.structs import replace

from node.features.checks import forbidden_word_commands
from node.features.checks.forbidden_word_commands import ForbiddenWord, ForbiddenWordKey
from node.features.checks.words import WordFilter
from node.runtime.database import Reads
from node.runtime.problems import Problem
from node.social.findings import OTHER, WORDS, Review
from node.social.published_texts import MarkedText
from node.social.records import TEXT_FACTS, PhotoFacts

MESSAGE: Final = "this text contains words that are not allowed on this site"
# After so many, other requests get a turn. With thousands of wildcards, a large seat plan takes seconds.
TURN_CHARACTERS: Final = 1000


class ForbiddenText(Problem):
    """Names its field apart from the detail, which may be the admins' own message."""

    def __init__(self, field: str, detail: str) -> None:
        super().__init__("text_not_allowed", detail)
        self.field = field


class TextChecks:
    """`rows_changed` and `wake` receive the engine's events."""

    def __init__(self, database: Reads) -> None:
        self._database = database
        self._filter: WordFilter[tuple[str, ForbiddenWord]] | None = None  # made again after a change
        self.held = self.rejected = 0  # texts

    def rows_changed(self, keys: Iterable[bytes]) -> None:
        """Process the rows that a commit wrote or removed."""
        if any(key[2] == ForbiddenWordKey.KIND for key in keys):
            self._filter = None

    def wake(self) -> None:
        """Read the words again, after a snapshot has replaced rows."""
        self._filter = None

    def _words(self) -> WordFilter[tuple[str, ForbiddenWord]]:
        if self._filter is None:
            with self._database.read() as rows:
                known = forbidden_word_commands.all_words(rows)
            self._filter = WordFilter((entry, (entry, word)) for entry, word in known)
        return self._filter

    @property
    def has_words(self) -> bool:
        return not self._words().is_empty

    def allowed(self, text: str) -> str:
        """Return the text, or "" if it has forbidden words."""
        return "" if any(self._words().find(text)) else text

    def allowed_facts(self, facts: PhotoFacts) -> PhotoFacts:
        """Return the facts of a file without the texts that have forbidden words."""
        return replace(facts, **{name: self.allowed(getattr(facts, name)) for name in TEXT_FACTS})

    async def check(self, texts: Iterable[MarkedText], *, can_wait: bool) -> Review | None:
        """Return why a moderator must read these texts first. Raises Problem text_not_allowed for a word that
        rejects them, and for one that holds them unless they `can_wait`."""
        holding: dict[str, str] = {}  # entries, each with a field that has it
        compared = 0
        for field, mark, text in texts:
            if compared > TURN_CHARACTERS:
                compared = 0
                await trio.lowlevel.checkpoint()
            compared += len(text)
            for entry, word in self._words().find(text):
                if word.rejects:
                    self.rejected += 1
                    raise ForbiddenText(field, word.message or MESSAGE)
                if mark.is_reviewed:
                    holding[entry] = field
        if not holding:
            return None
        if not can_wait:
            self.rejected += 1
            raise Problem("text_not_allowed", f"{next(iter(holding.values()))}: {MESSAGE}")
        self.held += 1
        return Review(WORDS, OTHER, f"forbidden words: {', '.join(holding)}")
