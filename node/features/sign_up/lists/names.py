"""Divides whole names into first and last names, and recognises the rows of gradebooks that are no people."""

import re
from collections.abc import Sequence
from typing import Final

from node.features.sign_up.lists.columns import plain

# Words with which family names begin, such as "von der Heide".
PARTICLES: Final = (
    *("von", "van", "vom", "zu", "zum", "zur", "der", "den", "ten", "ter", "de", "del", "della", "di", "da"),
    *("do", "dos", "das", "du", "la", "le", "las", "los", "af", "av", "al", "el", "ben", "bin", "ibn", "abu"),
    *("mac", "san"),
)
PREFIX: Final = re.compile(r"^(?:Ma?c|[dl]['’])")  # keeps its small letters in "McDONALD" and "d'ARC"
SUFFIXES: Final = ("II", "III", "IV", "JR", "SR")
WORDS_MAX: Final = 12  # of a name that is searched for capitals, which takes quadratic time
INITIALS_MAX: Final = 2  # letters of a first name such as "AJ"
# What programs write in the place of a name, in the included languages: points, sums and test accounts.
LABELS: Final = (
    "points possible, max points, maximum points, max score, out of, due date, total, totals, grand total, "
    "total students, sum, average, averages, class average, overall average, group average, mean, median, "
    "minimum, maximum, test student, demo student, sample student, test user, zzdemo zzstudent, "
    "mögliche punkte, punkte möglich, maximale punkte, max punkte, maximalpunktzahl, summe, gesamt, "
    "insgesamt, anzahl, durchschnitt, klassendurchschnitt, gesamtdurchschnitt, mittelwert, gesamtmittelwert, "
    "testteilnehmer, teststudent, testschüler, test teilnehmer, test schüler, "
    "points possibles, barème, coefficient, effectif, moyenne, moyenne de la classe, moyenne générale, "
    "moyenne classe, médiane, étudiant test, élève test, "
    "puntos posibles, promedio, promedio general, nota media, media de la clase, total alumnos, "
    "estudiante de prueba, alumno de prueba"
)
PREVIEW_USER: Final = "_previewuser"  # ends the family name of a teacher's test account in Blackboard


def _words(text: str) -> frozenset[str]:
    return frozenset(map(plain, re.findall(r"[^\W\d_]+", text)))


_LABELS: Final = frozenset(map(_words, LABELS.split(",")))


def is_label(name: str) -> bool:
    """Return whether a name is one that programs write, with its words in any order."""
    return _words(name) in _LABELS or PREVIEW_USER in name.casefold()


def split_name(full: str, family_words: int, *, has_capitals: bool) -> tuple[str, str]:
    """Return the first and the last name. `has_capitals`: the list writes most family names in capitals."""
    parts = None if "," in full else split_at_capitals(full)
    if parts and (has_capitals or len(parts[1]) > INITIALS_MAX):
        return parts
    return split_by_order(full, family_words)


def split_by_order(full: str, family_words: int) -> tuple[str, str]:
    """Return the first and the last name; a single name is the first. `family_words`: how many family names
    precede the first name, according to the heading."""
    family, comma, given = full.partition(",")  # "Müller, Anna"
    if comma:
        return given.strip(), family.strip()
    words = full.split()
    if not family_words or len(words) == 1:
        return words[0], " ".join(words[1:])
    ends = [at + 1 for at, word in enumerate(words[:-1]) if word.casefold() not in PARTICLES]
    end = max(ends[:family_words], default=1)
    return " ".join(words[end:]), " ".join(words[:end])


def split_at_capitals(full: str) -> tuple[str, str] | None:
    """Return the first and the last name of "de GAULLE Charles" or "Marie Claire DUPONT"."""
    words = full.split()
    for at in range(1, len(words) if len(words) <= WORDS_MAX else 0):
        for given, family in ((words[at:], words[:at]), (words[:at], words[at:])):
            if _is_family_name(family) and not any(map(_is_in_capitals, given)):
                return " ".join(given), " ".join(family)
    return None


def _is_family_name(words: Sequence[str]) -> bool:
    return _is_in_capitals(words[-1]) and all(word.islower() or _is_in_capitals(word) for word in words)


def _is_in_capitals(word: str) -> bool:
    return PREFIX.sub("", word).isupper() and len(word) > 1 and "." not in word and word not in SUFFIXES
