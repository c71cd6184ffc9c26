"""Normalizes passwords and passphrases, following the OpaqueString profile of RFC 8265 §4.2.

Keyboards encode the same letter differently: `é` is one code point or two. Before a secret is hashed, all
kinds of spaces become U+0020, and the text is converted to NFC; case and width stay. Unlike the profile, this
module accepts characters of later Unicode versions and those that join emoji, because people type them.
"""

import unicodedata


def normalised(secret: str) -> str:
    """Return the form of a secret that is hashed."""
    if secret.isascii():
        return secret
    spaced = "".join(" " if unicodedata.category(letter) == "Zs" else letter for letter in secret)
    return unicodedata.normalize("NFC", spaced)


def spellings(secret: str) -> tuple[str, ...]:
    """Return the one to three forms from which an old hash may have been made, the most likely first. They
    depend only on the secret."""
    usual = normalised(secret)
    return tuple(dict.fromkeys((usual, secret, unicodedata.normalize("NFD", usual))))
