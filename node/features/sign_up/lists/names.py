"""Divides whole names into first and last names, and recognises the rows of gradebooks that are no people."""

import re
from collections.abc import Sequence
from typing import Final

from node.features.sign_up.lists.columns import plain, rest_of_name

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
ABBREVIATION_MAX: Final = 4  # letters of a title or note after a name, such as "MBE"
WORD: Final = re.compile(r"[^\W\d_]+(?:[-‐–'’`´?\ufffd]+[^\W\d_]*)*")  # neither "(EAL)", "7A" nor "J.R."
# Programs write these in the place of a name, in the included languages: points, sums and test accounts.
LABELS: Final = (
    "max points, max score, out of, due date, sum, max punkte, test student, demo student, sample student, "
    "test user, zzdemo zzstudent, testteilnehmer, teststudent, testschüler, test teilnehmer, test schüler, "
    "étudiant test, élève test, estudiante de prueba, alumno de prueba"
)
# Other labels consist of these words alone. None is a usual first name, so Max Total is a person.
MEASURES: Final = (
    "points score scores marks total totals average averages mean median minimum maximum deviation highest "
    "lowest weight count punkte summe gesamt insgesamt anzahl schnitt gewichtung barème coefficient effectif "
    "moyenne moyennes médiane note notes écart nombre puntos puntuación promedio media mediana nota "
    "calificación desviación número"
)
COMPOUND: Final = re.compile(  # German measures, such as "Notendurchschnitt"
    "(?:durchschnitt|notenschnitt|klassenschnitt|mittelwert|punktzahl|punkte|abweichung|gesamtsumme)$"
)
QUALIFIERS: Final = (
    "possible grand overall standard class group course section grade students pupils mögliche möglich "
    "maximale klasse gruppe schüler teilnehmer possibles minimale générale type classe groupe élèves "
    "étudiants posibles máxima mínima general típica estándar clase grupo curso alumnos estudiantes"
)
LINKS: Final = ("of", "the", "der", "des", "de", "du", "d", "la", "del")  # between the words of a label
PREVIEW_USER: Final = "_previewuser"  # ends the family name of a teacher's test account in Blackboard


def _words(text: str) -> frozenset[str]:
    return frozenset(map(plain, re.findall(r"[^\W\d_]+", text)))


_LABELS: Final = frozenset(map(_words, LABELS.split(",")))
_MEASURES: Final = _words(MEASURES)
_QUALIFIERS: Final = _words(QUALIFIERS)


def is_label(name: str) -> bool:
    """Return whether a name is one that programs write, with its words in any order."""
    return _words(name) in _LABELS or _is_measure(name) or PREVIEW_USER in name.casefold()


def _is_measure(name: str) -> bool:
    """Return whether a name has only the words of sums and points, such as "Moyenne du groupe"."""
    words = [plain(word) for word in re.findall(r"[^\W\d_]+", name)]
    rest = {*words[:1], *words[-1:], *(word for word in words if word not in LINKS)} - _QUALIFIERS
    return bool(rest) and all(word in _MEASURES or COMPOUND.search(word) for word in rest)


def split_name(full: str, first: str, last: str, family_words: int, *, has_capitals: bool) -> tuple[str, str]:
    """Return the first and the last name. Other columns may have one of them. `has_capitals`: the list writes
    most family names in capitals."""
    half = first or last
    if half and "," not in full and full.casefold() != half.casefold():
        rest = rest_of_name(full, half) if " " in full else full  # "Name" may have only the missing half.
        if rest and not (" " in full and split_at_capitals(full)):
            return first or rest, last or rest
    parts = None if "," in full else split_at_capitals(full)
    if parts and (has_capitals or not _may_be_abbreviation(full, *parts)):
        return parts
    return split_by_order(full, family_words)


def has_capitals(full_names: Sequence[str]) -> bool:
    """Return whether most whole names have a family name in capitals."""
    found = [(full, *parts) for full in full_names if (parts := split_at_capitals(full))]
    return 2 * len(found) > len(full_names) and not all(_may_be_abbreviation(*names) for names in found)


def _may_be_abbreviation(full: str, given: str, family: str) -> bool:
    """Return whether the capitals may be initials, as in "AJ Brown", or a title, as in "John Smith MBE"."""
    follows_name = " " in given and full.endswith(family)
    return len(family) <= (ABBREVIATION_MAX if follows_name else INITIALS_MAX)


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
    is_upper = PREFIX.sub("", word).replace("ß", "").isupper()  # "ß" has no usual capital
    return is_upper and len(word) > 1 and bool(WORD.fullmatch(word)) and word not in SUFFIXES
