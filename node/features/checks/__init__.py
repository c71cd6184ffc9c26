"""Checks before something is published: forbidden pictures, forbidden words, limits for new accounts, and a
classifier.

| module | contents |
|---|---|
| `images/pdq.py` | the perceptual hash of pictures |
| `hash_files.py` | reads lists of hashes in the formats of several organisations |
| `images/hash_index.py` | finds a picture among a million hashes |
| `words.py` | finds forbidden words in texts, however they are written |

The rows and commands are in `node/social/findings.py` and `node/social/newcomers.py`.
"""
