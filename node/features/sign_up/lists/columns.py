"""Recognises the columns of a list by their headings, in any order: in English and German, and those of names
in other languages too.
"""

import re
from collections.abc import Sequence
from typing import Final
from unicodedata import normalize

import msgspec

FIRST: Final = "first name"
LAST: Final = "last name"
FULL: Final = "name"
USERNAME: Final = "username"
EMAIL: Final = "email"
ID: Final = "id"
GROUP: Final = "group"

# Headings without case, accents, spaces and punctuation. A running number ("Nr.") identifies nobody: it
# changes with the list.
HEADINGS: Final = {
    FIRST: "vorname vornamen rufname firstname firstnames givenname givennames forename forenames first "
    "prenom preferredfirstname preferredforename legalforename prenoms nombre nombres nome voornaam "
    "roepnaam fornavn foernamn etunimi imie jmeno krestnijmeno meno ime keresztnev prenume vardas "
    "имя імя име ονομα ad adı vards eesnimi 名",
    LAST: "nachname familienname zuname lastname lastnames surname surnames familyname last secondname "
    "longname legalsurname preferredsurname nomdefamille apellido apellidos cognome sobrenome apelido "
    "achternaam efternavn etternavn efternamn sukunimi nazwisko prijmeni priezvisko prezime priimek "
    "vezeteknev soyad soyadı pavarde фамилия прізвище презиме επωνυμο uzvards perekonnanimi "
    "cognom cognoms apelidos primerapellido primercognom nomdusage nomdenaissance 姓",
    FULL: "name names fullname vollername vollstaendigername schueler schuelerin schuelerinnen schuelername "
    "nachnamevorname namevorname vornamename vornamenachname anzeigename displayname student "
    "studentname familiennamevorname zunamevorname lastnamefirstname surnamefirstname lastfirst "
    "surnameforename surnamegivenname firstnamelastname vornamefamilienname pupil pupilname child kind "
    "teilnehmer teilnehmerin teilnehmende mitglied mitgliedname member membername person nom naam "
    "navn namn nume nimi nev nomcomplet nometprenom nomprenom nombrecompleto nombreyapellidos nomecompleto "
    "nomeecognome jmenoaprijmeni imieinazwisko imeiprezime adsoyad adısoyadı 氏名 姓名",
    USERNAME: "benutzername benutzer username user login loginname anmeldename nutzername kontoname account "
    "accountname benutzerkennung loginid",
    EMAIL: "email emailadresse emailaddress mail mailadresse emails emailprivat userprincipalname upnadresse",
    ID: "id kennung schuelerid schuelernummer schuelernr mitgliedsnummer mitgliedsnr mitgliedid studentid "
    "studentnumber pupilid membernumber memberid personalnummer personalnr externalid uid mitglnr mglnr "
    "interneidnummer internenummer studentno pupilno personid sisid upn admissionnumber admissionno "
    "matrikelnummer matrikelnr ausweisnummer",
    GROUP: "klasse klassen class gruppe gruppen group groups kurs kurse course jahrgang jahrgangsstufe stufe "
    "klassenstufe grade form abteilung department section sparte team mannschaft klassekurs "
    "klassegruppe register stimme stimmlage cohort orgunitpath gradelevel yeargroup tutorgroup "
    "registrationgroup reggroup homeroom klassenname klassename klasseinformation lerngruppe classe groupe "
    "clase grupo klas klasa trida",
}
MEANINGS: Final = {heading: meaning for meaning, known in HEADINGS.items() for heading in known.split()}
# Columns with a further part of the family name, such as "van" or the second of two.
LAST_PARTS: Final = (
    "tussenvoegsel",
    "tussenvoegsels",
    "segundoapellido",
    "apellido2",
    "segoncognom",
    "cognom2",
)
# Words in headings such as "Schüler: Vorname" and "Vorname des Kindes", which say nothing about the column.
OWNERS: Final = re.compile(
    "^(?:schuelerin|schueler|student|pupil|kind|child|mitglied|member|teilnehmer)(?:s|in)?|(?:des|der|des/der)?"
    "(?:kindes|schuelers|schuelerin|mitglieds|mitgliedes|teilnehmers|kind)$"
)
REMARK: Final = re.compile(r"\[.*?\]|\(.*?\)")  # such as "[Required]"
GERMAN: Final = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue"})
WITH_PEOPLE: Final = frozenset({FIRST, LAST, FULL, USERNAME})
# Full names below these headings begin with the family name, also without a comma.
LAST_FIRST: Final = (
    *("nachnamevorname", "namevorname", "familiennamevorname", "zunamevorname", "lastnamefirstname"),
    *("surnamefirstname", "lastfirst", "surnameforename", "surnamegivenname"),
    *("nometprenom", "nomprenom"),
)


class Columns(msgspec.Struct, frozen=True):
    """The meaning of each column; empty for one that is not used."""

    meanings: tuple[str, ...]
    is_last_first: bool = False  # full names begin with the family name

    @property
    def known(self) -> int:
        return sum(map(bool, self.meanings))

    @property
    def has_people(self) -> bool:
        return not WITH_PEOPLE.isdisjoint(self.meanings)

    @property
    def has_full_names(self) -> bool:
        """Whether there are columns for both first and last names."""
        return FIRST in self.meanings and LAST in self.meanings

    @property
    def has_half_names(self) -> bool:
        """Whether there is a column for first names or for last names, but none with the rest."""
        return (FIRST in self.meanings) != (LAST in self.meanings)

    def with_groups(self, chosen: Sequence[int]) -> "Columns":
        """Return the columns with the chosen ones as groups, unless they have another meaning."""
        meanings = (meaning or (GROUP if at in chosen else "") for at, meaning in enumerate(self.meanings))
        return Columns(tuple(meanings), self.is_last_first)

    def cells(self, row: Sequence[str], meaning: str) -> list[str]:
        """Return the cells with this meaning that are not empty."""
        return [
            cell
            for cell, cell_meaning in zip(row, self.meanings, strict=False)
            if cell_meaning == meaning and cell
        ]

    def cell(self, row: Sequence[str], meaning: str) -> str:
        return next(iter(self.cells(row, meaning)), "")

    def last_name(self, row: Sequence[str]) -> str:
        """Return the family name from all its columns; particles such as "van" come first."""
        return " ".join(sorted(self.cells(row, LAST), key=lambda part: not part.islower()))


def columns_of(headings: Sequence[str]) -> Columns:
    """Return the columns of a row, if it is the one with the headings."""
    meanings = [_meaning(heading) for heading in headings]
    # Next to a first name, "Name" is the last one, as in most German lists.
    for part, other in ((FIRST, LAST), (LAST, FIRST)):
        if part in meanings and other not in meanings and FULL in meanings:
            meanings[meanings.index(FULL)] = other
    seen: set[str] = set()
    for number, meaning in enumerate(meanings):
        if meaning in seen and meaning != GROUP:
            meanings[number] = ""
        seen.add(meaning)
    if LAST in meanings:
        meanings = [
            LAST if plain(heading) in LAST_PARTS else meaning
            for heading, meaning in zip(headings, meanings, strict=True)
        ]
    full = headings[meanings.index(FULL)] if FULL in meanings else ""
    return Columns(tuple(meanings), plain(full) in LAST_FIRST)


def _meaning(heading: str) -> str:
    """Return the meaning of a heading; empty if it is unknown."""
    whole, short = plain(heading), plain(REMARK.sub("", heading))
    spellings = (whole, short, OWNERS.sub("", short), short.rstrip("0123456789"))
    return next((MEANINGS[spelling] for spelling in spellings if spelling in MEANINGS), "")


def plain(heading: str) -> str:
    letters = normalize("NFKD", normalize("NFC", heading).casefold().translate(GERMAN))
    return "".join(filter(str.isalnum, letters))
