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
# changes with the list. `earlier_columns_of` depends on this table, so new headings go into the next one.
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
# These count only in a list that has none of the above with the same meaning.
FURTHER_HEADINGS: Final = {
    FIRST: "legalfirstname primernombre nombredepila",
    LAST: "legallastname apellidopaterno 1erapellido nompatronymique",
    FULL: "learner participant studentfullname eleve eleves etudiant etudiante apprenant enfant membre "
    "adherent nomaffiche prenomnom prenometnom nomsetprenoms nometprenoms nomprenoms alumno alumna alumnoa "
    "alumnos alumnado estudiante estudiantes participante miembro socio nombrevisible nombreyapellido "
    "nombreapellidos nombresyapellidos apellidosynombre apellidosynombres apellidoynombre apellidosnombre "
    "students pupils learners participants legalname lernende lernender sus schuelerinnenundschueler "
    "schuelerundschuelerinnen etudiants apprenants alumnas",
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
    *("tussenvoegsel", "tussenvoegsels", "segundoapellido", "apellido2", "segoncognom", "cognom2"),
)
FURTHER_LAST_PARTS: Final = ("apellidomaterno", "2oapellido")
# Words in headings such as "Schüler: Vorname" and "Vorname des Kindes", which say nothing about the column.
OWNERS: Final = re.compile(
    "^(?:schuelerin|schueler|student|pupil|kind|child|mitglied|member|teilnehmer)(?:s|in)?|(?:des|der|des/der)?"
    "(?:kindes|schuelers|schuelerin|mitglieds|mitgliedes|teilnehmers|kind)$"
)
FURTHER_OWNERS: Final = re.compile(
    f"{OWNERS.pattern}|^learners?|of(?:the)?(?:student|pupil|learner|child|member)$"
    "|(?:d|del?|dela)?(?:eleve|enfant|etudiante?|alumno|alumna|alumnoa|estudiante)$"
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
# Columns that may be filled only for people whose name differs from that in another column.
OPTIONAL: Final = (
    *("preferredfirstname", "preferredforename", "preferredsurname", "nomdusage", "rufname", "roepnaam"),
    "nomdenaissance",
)
# Remarks that say which of a person's names a column has.
WHICH_NAME: Final = re.compile(
    r"[(\[](?:preferred|legal|optional|bevorzugt|rufname|usuel|d.usage|facultatif|preferido|opcional)[)\]]",
    re.IGNORECASE,
)


class Columns(msgspec.Struct, frozen=True):
    """The meaning of each column; empty for one that is not used."""

    meanings: tuple[str, ...]
    family_words: int = 0  # how many family names precede the first name in a full one
    spares: dict[int, str] = {}  # by position, the meaning of columns that replace an empty name
    may_be_half: bool = False  # the heading of the whole names is also one for first names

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
        if FULL in self.meanings:
            return self.may_be_half
        return (FIRST in self.meanings) != (LAST in self.meanings)

    def with_groups(self, chosen: Sequence[int]) -> Columns:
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


def columns_of(headings: Sequence[str], rows: Sequence[Sequence[str]] = ()) -> Columns:
    """Return the columns of a row, if it is the one with the headings. `rows`: some of those below it."""
    spellings = [_known_spelling(heading) for heading in headings]
    taken = {MEANINGS.get(spelling) for spelling in spellings} - {FIRST, LAST}
    meanings = [
        MEANINGS.get(spelling) or ("" if FURTHER.get(spelling) in taken else FURTHER.get(spelling, ""))
        for spelling in spellings
    ]
    optional = {
        at for at, heading in enumerate(headings) if spellings[at] in OPTIONAL or WHICH_NAME.search(heading)
    }
    may_be_half = "nombre" in spellings and not {LAST, FULL} & set(meanings)  # In Spanish, it is either.
    if may_be_half:
        meanings = [FULL if meaning == FIRST else meaning for meaning in meanings]
    elif FULL in meanings and (FIRST in meanings) != (LAST in meanings):
        # Next to a first name, "Name" is the last one, as in German lists, unless its cells show otherwise.
        half, other = (FIRST, LAST) if FIRST in meanings else (LAST, FIRST)
        whole = min(_positions(meanings, FULL), key=lambda at: spellings[at] not in ANY_NAME)
        halves = _positions(meanings, half)
        if not _has_whole_names(rows, whole, halves[0], is_optional=optional.issuperset(halves)):
            meanings[whole] = other
    first_columns: dict[str, int] = {}
    spares = {}
    for at, meaning in sorted(enumerate(meanings), key=lambda column: spellings[column[0]] in FURTHER):
        if (first := first_columns.setdefault(meaning, at)) != at and meaning != GROUP:
            meanings[at] = ""
            # Other repeated headings, such as "Vorname (Mutter)", are those of other people.
            is_own = not REMARK.search(WHICH_NAME.sub("", headings[at]))
            if meaning in (FIRST, LAST) and optional & {at, first} and is_own:
                spares[at] = meaning
    if FIRST in meanings and LAST in meanings and "nom" in spellings and meanings.index(LAST) in optional:
        spares[spellings.index("nom")] = LAST  # for those without a "Nom d'usage"
    full = spellings[meanings.index(FULL)] if FULL in meanings else ""
    family_words = 2 if full in TWO_LAST_FIRST else int(full in LAST_FIRST)
    with_parts = _with_last_parts(headings, meanings, LAST_PARTS + FURTHER_LAST_PARTS)
    return Columns(with_parts, family_words, spares, may_be_half)


def earlier_columns_of(headings: Sequence[str]) -> Columns:
    """Return the columns as version 1.2 read them. Its accounts are found by them, so this never changes."""
    meanings = [
        next((MEANINGS[spelling] for spelling in _spellings(heading, OWNERS) if spelling in MEANINGS), "")
        for heading in headings
    ]
    if FULL in meanings and (FIRST in meanings) != (LAST in meanings):
        meanings[meanings.index(FULL)] = LAST if FIRST in meanings else FIRST
    firsts = {meaning: at for at, meaning in reversed(list(enumerate(meanings)))}
    meanings = [text if text == GROUP or firsts[text] == at else "" for at, text in enumerate(meanings)]
    is_last_first = FULL in meanings and plain(headings[meanings.index(FULL)]) in LAST_FIRST
    return Columns(_with_last_parts(headings, meanings, LAST_PARTS), int(is_last_first))


def _positions(meanings: Sequence[str], meaning: str) -> list[int]:
    return [at for at, other in enumerate(meanings) if other == meaning]


def _with_last_parts(headings: Sequence[str], meanings: list[str], parts: Sequence[str]) -> tuple[str, ...]:
    if LAST not in meanings:
        return tuple(meanings)
    return tuple(LAST if plain(heading) in parts else meanings[at] for at, heading in enumerate(headings))


def _has_whole_names(rows: Sequence[Sequence[str]], whole: int, half: int, *, is_optional: bool) -> bool:
    """Return whether most cells of a column repeat the half of the name that another one has. Next to an
    optional half, it is enough that they have several names, or that the half is missing."""
    pairs = [(row[whole], "".join(row[half : half + 1])) for row in rows if any(row[whole : whole + 1])]
    count = sum(
        bool(rest_of_name(name, part))
        or (is_optional and (not part or sum(not word.islower() for word in name.split()) > 1 or "," in name))
        for name, part in pairs
    )
    return 2 * count > len(pairs)


def rest_of_name(full: str, half: str) -> str:
    """Return the other half of a whole name; empty unless the name begins or ends with `half`."""
    words, known = full.replace(",", " ").split(), half.casefold().split()
    for part, rest in (
        (words[: len(known)], words[len(known) :]),
        (words[-len(known) :], words[: -len(known)]),
    ):
        if known and [word.casefold() for word in part] == known:
            return " ".join(rest)
    return ""


def _known_spelling(heading: str) -> str:
    """Return a heading as the tables have it; empty if it is unknown."""
    numbered = f"{plain(REMARK.sub('', heading))}number" if heading.endswith("#") else ""  # "Student #"
    spellings = (numbered, *_spellings(heading, FURTHER_OWNERS))
    return next((spelling for spelling in spellings if spelling in MEANINGS or spelling in FURTHER), "")


def _spellings(heading: str, owners: re.Pattern[str]) -> tuple[str, ...]:
    short = plain(REMARK.sub("", heading))
    return plain(heading), short, owners.sub("", short), short.rstrip("0123456789")


def plain(heading: str) -> str:
    letters = normalize("NFKD", normalize("NFC", heading).casefold().translate(GERMAN))
    return "".join(filter(str.isalnum, letters))
