"""Compares texts with the site's forbidden words before they are published."""

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from node.features.checks import forbidden_word_commands
from node.features.checks.forbidden_word_commands import ForbiddenWord, ForbiddenWordKey
from node.features.checks.words import WordFilter
from node.runtime.database import Reads
from node.social.findings import OTHER, WORDS, Review
from node.social.records import TEXT_FACTS, PhotoFacts

MESSAGE: Final = "this text contains words that are not allowed on this site"


class ForbiddenText(Exception):
    """The text is not accepted. The message is for its author."""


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

    def allowed_facts(self, facts: PhotoFacts) -> PhotoFacts:
        """Return the facts of a file without the texts that have forbidden words."""
        return replace(
            facts, **{name: "" for name in TEXT_FACTS if any(self._words().find(getattr(facts, name)))}
        )

    def check(self, texts: Iterable[str]) -> Review | None:
        """Return why a moderator must read these texts first. Raises ForbiddenText."""
        matches = [match for text in texts if text for match in self._words().find(text)]
        for _, word in matches:
            if word.rejects:
                self.rejected += 1
                raise ForbiddenText(word.message or MESSAGE)
        if not matches:
            return None
        self.held += 1
        entries = ", ".join(dict.fromkeys(entry for entry, _ in matches))
        return Review(WORDS, OTHER, f"forbidden words: {entries}")
