"""Passwords: Unicode spellings that look the same are equal, old hashes stay valid, and common passwords are
rejected."""

import unicodedata

import pytest
from argon2 import PasswordHasher

from node.features.sign_in.passwords import Match, Passwords
from node.features.sign_in.weak_passwords import weakness
from node.runtime.opaque_strings import normalised, spellings
from node.runtime.settings import Accounts

CHEAP = Accounts(argon2_memory_kib=64, argon2_passes=1, argon2_lanes=1)
COMPOSED = "Übergröße café"
DECOMPOSED = unicodedata.normalize("NFD", COMPOSED)


def test_passwords_are_normalised_as_in_rfc_8265():
    assert normalised(DECOMPOSED) == COMPOSED
    assert normalised("a\u00a0b\u3000c\u2009d") == "a b c d"
    # These differences are part of a password: width, compatibility forms and case.
    for kept in ("Ｐａｓｓ", "ﬁne", "Straße", "STRASSE", "x²", "plain ascii"):
        assert normalised(kept) == kept
    assert spellings("plain ascii") == ("plain ascii",)
    assert all(len(spellings(text)) <= 3 for text in (COMPOSED, DECOMPOSED, "e\u0301é\u00a0"))


async def test_composed_and_decomposed_passwords_match_new_and_old_hashes():
    passwords = Passwords(CHEAP)
    made = await passwords.hash(DECOMPOSED)
    for typed in (COMPOSED, DECOMPOSED):
        assert await passwords.check(made, typed) is Match.NORMALISED
    assert await passwords.check(made, COMPOSED.lower()) is Match.NONE
    old = PasswordHasher(1, 64, 1)
    for stored in (COMPOSED, DECOMPOSED):
        encoded = old.hash(stored)
        found = {await passwords.check(encoded, typed) for typed in (COMPOSED, DECOMPOSED)}
        assert found == {Match.NORMALISED if stored == COMPOSED else Match.OTHER_SPELLING}
    assert await passwords.check(None, COMPOSED) is Match.NONE


@pytest.mark.parametrize(
    "password",
    [
        *("password", "Password1!", "passwort", "iloveyou", "12345678", "87654321", "abcdefgh", "qwertyuiop"),
        *("aaaaaaaa", "abcabcabc", "        ", "maria.schmidt", "MariaSchmidt", "maria.schmidt1", "schmidt1"),
        *("heliograph", "Heliograph1", "p@ssw0rd", "ｐａｓｓｗｏｒｄ", "maria schmidt", "Maria-Schmidt"),
    ],
)
def test_common_passwords_are_easy_to_guess(password):
    assert weakness(password, ["maria.schmidt", ""])


@pytest.mark.parametrize(
    "password", ["another password", "correct horse battery", "Übergröße café", "k7#Qm2!x", "x" * 1024]
)
def test_long_and_unusual_passwords_are_hard_to_guess(password):
    assert weakness(password, ["maria.schmidt", ""]) is None


def test_every_password_is_rated_quickly():
    """zxcvbn tries every combination of characters that can replace letters, so their number must be
    limited."""
    assert weakness("<6820+%|7(!5xz4{1$[39@" * 3) is None
