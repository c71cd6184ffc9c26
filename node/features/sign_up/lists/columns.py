"""Recognises the columns of a list by their headings, in any order: in English, German, French and Spanish,
and those of names in other languages too.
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
# These count only in a list that has none of the above with the same meaning. Imported people are recognised
# by their cells, so a heading that is added here never replaces the column of an earlier import.
FURTHER_HEADINGS: Final = {
    FIRST: "primernombre nombredepila",
    LAST: "apellidopaterno 1erapellido nompatronymique",
    FULL: "learner participant studentfullname eleve eleves etudiant etudiante apprenant enfant membre "
    "adherent nomaffiche prenomnom prenometnom nomsetprenoms nometprenoms nomprenoms alumno alumna alumnoa "
    "alumnos alumnado estudiante estudiantes participante miembro socio nombrevisible nombreyapellido "
    "nombreapellidos nombresyapellidos apellidosynombre apellidosynombres apellidoynombre apellidosnombre",
    USERNAME: "nomdutilisateur utilisateur nombredeusuario usuario",
    EMAIL: "courriel adressecourriel adresseemail adressemail adressedecourriel adresseelectronique correo "
    "correoelectronico direcciondecorreo direcciondecorreoelectronico",
    ID: "orgdefinedid idnumber idnummer identifiant ine matricule numeroetudiant numerodetudiant "
    "numerodadherent numerodidentification nia nie dni numerodeid numerodesocio",
    GROUP: "sections classes division groupes equipe niveau clases grupos curso grado seccion unidad aula "
    "equipo",
}
FURTHER: Final = {word: meaning for meaning, known in FURTHER_HEADINGS.items() for word in known.split()}
MEANINGS: Final = {heading: meaning for meaning, known in HEADINGS.items() for heading in known.split()}
# Columns with a further part of the family name, such as "van" or the second of two.
LAST_PARTS: Final = (
    "tussenvoegsel",
    "tussenvoegsels",
    "segundoapellido",
    "apellido2",
    "segoncognom",
    "cognom2",
    "apellidomaterno",
    "2oapellido",
)
# Words in headings such as "Schüler: Vorname" and "Vorname des Kindes", which say nothing about the column.
OWNERS: Final = re.compile(
    "^(?:schuelerin|schueler|student|pupil|kind|child|mitglied|member|teilnehmer)(?:s|in)?|(?:des|der|des/der)?"
    "(?:kindes|schuelers|schuelerin|mitglieds|mitgliedes|teilnehmers|kind)$"
    "|(?:del?|dela)?(?:eleve|enfant|etudiante?|alumno|alumna|alumnoa|estudiante)$"
)
REMARK: Final = re.compile(r"\[.*?\]|\(.*?\)")  # such as "[Required]"
GERMAN: Final = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue"})
WITH_PEOPLE: Final = frozenset({FIRST, LAST, FULL, USERNAME})
# Full names below these headings begin with the family name, also without a comma.
LAST_FIRST: Final = (
    *("nachnamevorname", "namevorname", "familiennamevorname", "zunamevorname", "lastnamefirstname"),
    *("surnamefirstname", "lastfirst", "surnameforename", "surnamegivenname"),
    *("nometprenom", "nomprenom", "nomsetprenoms", "nometprenoms", "nomprenoms", "apellidoynombre"),
)
TWO_LAST_FIRST: Final = ("apellidosynombre", "apellidosynombres", "apellidosnombre")
# Headings that mean a whole name, or the half that no other column has.
ANY_NAME: Final = ("name", "names", "nom", "naam", "navn", "namn", "nume", "nimi", "nev")
# Columns that are filled only for people whose name differs from that in another column.
EXTRA: Final = ("preferredfirstname", "preferredforename", "preferredsurname", "nomdusage")
OPTIONAL: Final = (*EXTRA, "rufname", "roepnaam", "nomdenaissance")  # may also be the only column


class Columns(msgspec.Struct, frozen=True):
    """The meaning of each column; empty for one that is not used."""

    meanings: tuple[str, ...]
    family_words: int = 0  # how many family names precede the first name in a full one
    spares: dict[int, str] = {}  # by position, the meaning of columns that replace an empty name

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
        return msgspec.structs.replace(self, meanings=tuple(meanings))

    def cells(self, row: Sequence[str], meaning: str) -> list[str]:
        """Return the cells with this meaning that are not empty."""
        return [
            cell
            for cell, cell_meaning in zip(row, self.meanings, strict=False)
            if cell_meaning == meaning and cell
        ]

    def cell(self, row: Sequence[str], meaning: str) -> str:
        return next(iter(self.cells(row, meaning)), "")

    def name(self, row: Sequence[str], meaning: str) -> str:
        """Return the first or last name from all its columns; particles such as "van" come first."""
        spare = [cell for at, cell in enumerate(row) if cell and self.spares.get(at) == meaning]
        parts = self.cells(row, meaning)
        if spare and not any(map(plain, parts)):
            return spare[0]
        return " ".join(sorted(parts, key=lambda part: not part.islower()))


def columns_of(headings: Sequence[str]) -> Columns:
    """Return the columns of a row, if it is the one with the headings."""
    spellings = [_known_spelling(heading) for heading in headings]
    meanings = _with_both_halves(spellings)
    first_columns: dict[str, int] = {}
    spares = {}
    for at, meaning in enumerate(meanings):
        if (first := first_columns.setdefault(meaning, at)) != at and meaning != GROUP:
            meanings[at] = ""
            # Other repeated headings, such as "Vorname (Mutter)", are those of other people.
            is_optional = spellings[at] in OPTIONAL or spellings[first] in OPTIONAL
            if meaning in (FIRST, LAST) and is_optional and not REMARK.search(headings[at]):
                spares[at] = meaning
    if LAST in meanings:
        if FIRST in meanings and "nom" in spellings and spellings[meanings.index(LAST)] in OPTIONAL:
            spares[spellings.index("nom")] = LAST  # for those without a "Nom d'usage"
        meanings = [
            LAST if plain(heading) in LAST_PARTS else meaning
            for heading, meaning in zip(headings, meanings, strict=True)
        ]
    full = spellings[meanings.index(FULL)] if FULL in meanings else ""
    return Columns(tuple(meanings), 2 if full in TWO_LAST_FIRST else int(full in LAST_FIRST), spares)


def _with_both_halves(spellings: Sequence[str]) -> list[str]:
    """Return the meanings of headings. Next to a first name, "Name" is the last one, as in German lists."""
    usual = {MEANINGS.get(spelling) for spelling in spellings}
    further = {word: FURTHER[word] for word in FURTHER.keys() & spellings if FURTHER[word] not in usual}
    meanings = [MEANINGS.get(spelling) or further.get(spelling, "") for spelling in spellings]
    wholes = [at for at, meaning in enumerate(meanings) if meaning == FULL]
    if not wholes:
        is_alone = "nombre" in spellings and LAST not in meanings  # In Spanish, it is a whole name then.
        return [FULL if is_alone and meaning == FIRST else meaning for meaning in meanings]
    whole = next((at for at in wholes if spellings[at] in ANY_NAME), wholes[0])
    for half, other in ((FIRST, LAST), (LAST, FIRST)):
        halves = {spelling for spelling, meaning in zip(spellings, meanings, strict=True) if meaning == half}
        if halves and other not in meanings:
            if halves.issubset(EXTRA):
                return ["" if meaning == half else meaning for meaning in meanings]
            meanings[whole] = other
    return meanings


def _known_spelling(heading: str) -> str:
    """Return a heading as the tables have it; empty if it is unknown."""
    whole, short = plain(heading), plain(REMARK.sub("", heading))
    numbered = f"{short}number" if heading.endswith("#") else ""  # "Student #"
    spellings = (numbered, whole, short, OWNERS.sub("", short), short.rstrip("0123456789"))
    return next((spelling for spelling in spellings if spelling in MEANINGS or spelling in FURTHER), "")


def plain(heading: str) -> str:
    letters = normalize("NFKD", normalize("NFC", heading).casefold().translate(GERMAN))
    return "".join(filter(str.isalnum, letters))
