"""Lists as school programs and gradebooks export them."""

import pytest

from node.features.sign_up.lists.errors import NotAList
from node.features.sign_up.lists.reading import read_people
from node.web.i18n import Catalogue


def names(text):
    return [(person.first, person.last) for person in read_people(text.encode()).people]


@pytest.mark.parametrize(
    ("headings", "row"),
    [
        ("Nom;Nom d'usage;Prénom", "de la Tour;;Ada"),
        ("Nom d'usage;Nom de famille;Prénom 1", "-;de la Tour;Ada"),
        ("Preferred first name;First name;Preferred surname;Surname", ";Ada;;de la Tour"),
        ("Name;Rufname;Vorname (Mutter);Vorname", "de la Tour;;Eva;Ada"),
        ("Student;Preferred first name", "de la Tour, Ada;"),
        ("Élève;Nom;Prénom", "x;de la Tour;Ada"),
        ("Nom de l'élève;Prénom de l'élève", "de la Tour;Ada"),
        ("Alumno/a;Unidad", "de la Tour, Ada;1A"),
        ("Nombre;Curso", "Ada de la Tour;1A"),
        ("Nombre del alumno;Apellido paterno;Apellido materno", "Ada;de la;Tour"),
        ("Student #;Student name", "17;Ada de la Tour"),
        ("#Name;#Class", "de la Tour, Ada;7a"),
    ],
)
def test_a_name_is_found_under_usual_and_optional_headings(headings, row):
    assert names(f"{headings}\n{row}\n") == [("Ada", "de la Tour")]


def test_only_optional_columns_replace_each_other():
    text = "Nom;Nom d'usage;Prénom\nAlder;;Ada\nBirch;Cedar;Bo\n"
    assert names(text) == [("Ada", "Alder"), ("Bo", "Cedar")]
    assert names("Name;Preferred surname;First name\nAlder;;Ada\n") == [("Ada", "Alder")]
    assert names("Vorname;Nachname;Vorname (Mutter)\n;Alder;Eva\n") == []


@pytest.mark.parametrize("language", ["en", "de", "fr", "es"])
def test_our_own_headings_are_known(language):
    t = Catalogue().languages[language]
    headings = ";".join(map(t, ("display_name", "import_group", "username")))
    [person] = read_people(f"{headings}\nAda Alder;7a;ada\n".encode()).people
    assert (person.display_name, person.group, person.username) == ("Ada Alder", "7a", "ada")


def test_further_headings_replace_no_usual_one():
    [person] = read_people(b"Name;DNI;ID;Niveau;Classe\nAda Alder;9;1;6e;6A\n").people
    assert (person.identity, person.group) == ("id:1", "6A")


def test_capitals_mark_the_family_name():
    expected = {
        "ALDER Ada": ("Ada", "ALDER"), "DE LA TOUR Anne Marie": ("Anne Marie", "DE LA TOUR"),
        "Jean Luc de GAULLE": ("Jean Luc", "de GAULLE"), "McDONALD Ben": ("Ben", "McDONALD"),
        "WU Li": ("Li", "WU"), "Ben O'NEIL": ("Ben", "O'NEIL"),
    }  # fmt: skip
    assert names("Élève\n" + "\n".join(expected)) == list(expected.values())
    others = names("Name\nAJ Brown\nJ.R. Fox\nTom Fox III\nADA ALDER\n")
    assert [first for first, _ in others] == ["AJ", "J.R.", "Tom", "ADA"]


def test_spanish_lists_begin_with_two_family_names():
    listed = names("Apellidos y nombre\nGarcía de Paz Ana María\nRuiz Eva\n")
    assert listed == [("Ana María", "García de Paz"), ("Eva", "Ruiz")]


@pytest.mark.parametrize(
    "row",
    [
        "    Points Possible,,,10", '"Student, Test",9,7a,', "Moyenne de la classe,,,12",
        "Punti possibili,,,10.00", "Estudiante de prueba,9,7a,", "Eva Elm_PreviewUser,9,7a,", "# Choir",
    ],
)  # fmt: skip
def test_a_row_that_is_no_person_is_reported_and_skipped(row):
    listed = read_people(f'Student,ID,Section,Quiz\n{row}\n"Mean, Max",11,7a,9.50\nBo Birch,,,\n'.encode())
    assert [person.display_name for person in listed.people] == ["Max Mean", "Bo Birch"]
    assert [(finding.line, finding.is_skipped) for finding in listed.findings] == [(2, True)]


def test_number_signs_are_no_part_of_usernames_and_numbers():
    text = "OrgDefinedId,Username,Last Name,First Name,Sections,End-of-Line Indicator\n"
    [person] = read_people(f"{text}#1001,#aalder,Alder,Ada,7a,#".encode()).people
    assert (person.username, person.group, person.identity) == ("aalder", "7a", "id:1001")


@pytest.mark.parametrize(
    "text",
    [
        "Name,Preferred first name\nAlder,Ada\nBirch,Bo",
        "Name;Rufname\nAlder;Ada\nBirch;Bo",
        "Name;Rufname\nAda Alder;\nBo Birch;Bobby",
        "Élève;Prénom\nAlder Ada;Ada\nBirch, Bo;Bo",
        "Name,Last name\nAda Alder,Alder\nBo Birch,Birch",
        "First name (preferred),First name,Last name\n,Ada,Alder\nBo,Robert,Birch",
        "Legal First Name,Last Name,Preferred First Name\nAda,Alder,\nRobert,Birch,Bo",
        "Legal First Name,Legal Last Name\nAda,Alder\nBo,Birch",
        "Pupils\nName\nAda Alder\nBo Birch",
    ],
)
def test_names_are_put_together_from_the_columns_that_have_them(text):
    assert names(text) == [("Ada", "Alder"), ("Bo", "Birch")]


def test_spanish_first_names_are_not_taken_for_whole_ones():
    with pytest.raises(NotAList, match="half_names"):
        names("Nombre;Apell.\nAna María;García\n")


@pytest.mark.parametrize(
    "heading",
    [
        "Students", "Pupils", "Name of student", "Learner name", "Nom d'élève", "Lernende", "SuS",
        "Schülerinnen und Schüler",
    ],
)  # fmt: skip
def test_usual_headings_of_whole_names(heading):
    assert names(f"{heading};Class\nAlder, Ada;7a\n") == [("Ada", "Alder")]


@pytest.mark.parametrize("note", ["(EAL)", "7A", "MBE"])
def test_a_note_in_capitals_is_no_family_name(note):
    assert names(f"Name\nAda Alder {note}\n") == [("Ada", f"Alder {note}")]


def test_short_family_names_and_sharp_s_count_among_capitals():
    assert names("Name\nGROß Anna\nMary Ann LEE\n") == [("Anna", "GROß"), ("Mary Ann", "LEE")]


def test_sums_are_no_people_but_people_may_have_their_names():
    labels = [
        "Maximum score", "Total points", "Average score", "Class mean", "Standard deviation", "Media",
        "Notendurchschnitt", "Moyenne du groupe", "Note maximale", "Total de alumnos",
    ]  # fmt: skip
    people = ["Max Total", "Anna Media", "Mark Score", "Le Mean"]
    listed = read_people(("Name;Class;Quiz\n" + "".join(f"{name};;9\n" for name in labels + people)).encode())
    assert [person.display_name for person in listed.people] == people
    assert [finding.code for finding in listed.findings] == ["no_person"] * len(labels)


def test_unusable_cells_under_further_headings_cost_no_account():
    text = "Nombre;Usuario;DNI;Grupo\nAda Alder;si;-;1A\nBo Birch;si;-;1A\nAda Alder;a-a;-;2B\n"
    listed = read_people(text.encode())
    assert [person.username for person in listed.people] == ["", "", ""]
    assert [(one.line, one.code, one.is_skipped) for one in listed.findings] == [(4, "bad_username", False)]
