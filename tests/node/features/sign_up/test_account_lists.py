"""Lists of people as school offices and clubs save them."""

import csv
from itertools import islice

import pytest
from hypothesis import given
from hypothesis import strategies as st

from node.features.sign_up.lists.decoding import decode_table
from node.features.sign_up.lists.errors import NotAList
from node.features.sign_up.lists.reading import PEOPLE_MAX, read_people
from node.features.sign_up.lists.usernames import proposals
from node.features.sign_up.lists.writing import write_table
from node.social.validation import check_new_username

SCHOOL = """Grundschule am Weiher;;;;
Klassenliste 2026/27;;;;
;;;;
Lfd. Nr.;Name;Vorname;Klasse;Geburtsdatum
1;Müller; Anna  Maria;7a;01.02.2014
2;Öztürk;Emre;7a;
;;;;
3;"von der Heide";Zoë;7b;
Lfd. Nr.;Name;Vorname;Klasse;Geburtsdatum
4;Müller;Jörg;7b;
"""
PEOPLE = [
    ("Anna Maria Müller", "7a", 5),
    ("Emre Öztürk", "7a", 6),
    ("Zoë von der Heide", "7b", 8),
    ("Jörg Müller", "7b", 10),
]


def found(data):
    listed = read_people(data if isinstance(data, bytes) else data.encode())
    return [(one.display_name, one.group, one.line) for one in listed.people]


def problems(text):
    return [(one.line, one.code) for one in read_people(text.encode()).findings]


@pytest.mark.parametrize("ends", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    ("encoding", "shown"),
    [
        ("utf-8", "UTF-8"), ("utf-8-sig", "UTF-8"), ("utf-16", "UTF-16"), ("utf-16-le", "UTF-16"),
        ("utf-16-be", "UTF-16"), ("cp1252", "Windows-1252"), ("mac_roman", "Mac Roman"),
        ("cp850", "MS-DOS 850"),
    ],
)  # fmt: skip
def test_all_encodings_of_spreadsheets_give_the_same_people(encoding, shown, ends):
    data = SCHOOL.replace("\n", ends).encode(encoding)
    assert found(data) == PEOPLE
    assert read_people(data).encoding == shown


@pytest.mark.parametrize("delimiter", [",", "\t", "|", ";"])
def test_separator_and_order_of_columns_do_not_matter(delimiter):
    rows = [["Group", "E-Mail", "Last name", "FIRST NAME"], ["Choir", "a@x.example", "Hopper, Jr.", "Grace"]]
    text = "".join(delimiter.join(f'"{cell}"' for cell in row) + "\n" for row in rows)
    assert found(text) == [("Grace Hopper, Jr.", "Choir", 2)]
    assert found(f"sep={delimiter}\n{text}") == [("Grace Hopper, Jr.", "Choir", 3)]


@pytest.mark.parametrize(
    ("heads", "cells"),
    [
        (
            "First Name [Required],Last Name [Required],Email Address [Required],Org Unit Path [Required]",
            "F,L,M,G",
        ),
        ("username,firstname,lastname,email,cohort1", "M,F,L,M,G"),
        ("User principal name,First name,Last name,Display name,Department", "M,F,L,F L,G"),
        ("person_id,first_name,middle_name,last_name,grade_level", "7,F,x,L,G"),
        ("name;longName;foreName;gender;birthDate;klasse.name", "LiF;L;F;x;20140201;G"),
        ("Vorname;Nachname;Klasse/Information;Accountname", "F;L;G;f.l"),
        ("Schüler: Vorname;Schüler: Nachname;Klasse 1;Vorname der Mutter", "F;L;G;x"),
        ("Name des Kindes;Vorname des Kindes;Gruppe", "L;F;G"),
        ("Legal Surname,Legal Forename,Reg Group,UPN", "L,F,G,A1"),
        ("Mitgl.-Nr.;Name*;Vorname(n);Abteilung", "7;L;F;G"),
    ],
)
def test_exports_of_other_programs(heads, cells):
    values = {"F": "Anna", "L": "Li", "G": "7a", "M": "anna.li@school.example", "F L": "Anna Li"}
    comma = "," if "," in cells else ";"
    row = comma.join(values.get(cell, cell) for cell in cells.split(comma))
    assert found(f"{heads}\n{row}\n") == [("Anna Li", "7a", 2)]


def test_full_names_are_divided():
    listed = read_people("Schüler/in\nMüller, Anna\nBen Bär\nPelé\n".encode())
    assert [(one.first, one.last) for one in listed.people] == [
        ("Anna", "Müller"),
        ("Ben", "Bär"),
        ("Pelé", ""),
    ]


def test_family_names_can_come_first():
    listed = read_people(
        "Nachname Vorname;Klasse\nMüller Anna Maria;7a\nvon der Heide Zoë;\nBär, Ben;\n".encode()
    )
    assert [one.display_name for one in listed.people] == [
        "Anna Maria Müller",
        "Zoë von der Heide",
        "Ben Bär",
    ]


@pytest.mark.parametrize(
    ("names", "encoding", "shown"),
    [
        ("Łukasz Żółć", "cp1250", "Windows-1250"), ("Ştefan Paşcu", "cp1250", "Windows-1250"),
        ("Ayşe Yılmaz", "cp1254", "Windows-1254"), ("Олена Шевченко", "cp1251", "Windows-1251"),
        ("Inès Peña", "cp1252", "Windows-1252"),
    ],
)  # fmt: skip
def test_lists_from_other_countries(names, encoding, shown):
    data = f"Vorname;Nachname\n{names.replace(' ', ';')}\n".encode(encoding)
    assert read_people(data).people[0].display_name == names
    assert read_people(data).encoding == shown


def test_a_number_is_the_same_in_all_spellings_of_spreadsheets():
    def identities(numbers):
        rows = "".join(f"Anna;{number}\n" for number in numbers)
        return {one.identity for one in read_people(f"Vorname;Schülernummer\n{rows}".encode()).people}

    assert (
        len(identities(["001042", "1042", "1042.0", "1042,00", "1.042", "1 042", "1’042", "1\u00a0042"])) == 1
    )
    assert len(identities(["A-042", "A-42", "1042", "10.42", "1042-1"])) == 5
    found = read_people(b"Vorname;ID\nAnna;1,23457E+15\nBen;1,23457E+15\n")
    assert len({one.identity for one in found.people}) == 2
    assert [one.code for one in found.findings] == ["lost_digits"] * 2


def test_a_family_can_share_a_number_but_not_a_username():
    head = "Vorname;Nachname;Mitgliedsnummer;Benutzername\n"
    assert len(found(head + "Ada;Fox;17;\nBen;Fox;17;\n")) == 2
    assert problems(head + "Ada;Fox;17;\nADA;Fox;17;\n") == [(3, "repeated")]
    assert problems(head + "Ada;Fox;17;fox\nBen;Fox;18;Fox\n") == [(3, "name_taken")]


def test_remarks_are_no_people():
    table = "Name;Klasse;\nAnna Bär;7a;new\n---;;\nTotal: 1;;\nStand 1.9.2026;;\n"
    assert found(table) == [("Anna Bär", "7a", 2)]
    assert problems(table) == [(3, "no_name"), (4, "no_person"), (5, "no_name")]


def test_each_problem_names_its_line():
    head = "Vorname,Nachname,Benutzername\n"
    assert problems(head + "Anna,Müller,\n,Bär,\nAnna,Müller,\n") == [(3, "no_name"), (4, "repeated")]
    assert problems(head + "Anna,Müller,anna,7a\nBen,Bär,b b\n") == [
        (2, "too_many_cells"),
        (3, "bad_username"),
    ]
    assert problems(head + f"Anna,{'x' * 60},\n") == [(2, "long_name")]


def test_letters_that_a_program_lost_are_reported():
    found = read_people("Vorname;Nachname\nAyşe;Yılmaz\nAy?e;Y?lmaz\n".encode())
    assert [one.display_name for one in found.people] == ["Ayşe Yılmaz", "Ay?e Y?lmaz"]
    assert [(one.line, one.code) for one in found.findings] == [(3, "lost_letters")]


def test_first_names_are_enough_if_the_list_has_no_others():
    assert found("Kind;Gruppe\nMia;Igel\nNoah;Igel\n") == [("Mia", "Igel", 2), ("Noah", "Igel", 3)]
    assert found("Vorname;Gruppe\nMia;Igel\n;Igel\n") == [("Mia", "Igel", 2)]


def test_people_with_the_same_name_are_told_apart_by_their_groups():
    listed = read_people("Vorname;Nachname;Klasse\nAnna;Müller;7a\nAnna;Müller;7b\nAnna;Müller;7b\n".encode())
    assert len({one.identity for one in listed.people}) == 2 and len(listed.findings) == 1
    shared = read_people(b"First name;Last name;Email\nAda;Fox;fox@x.example\nBen;Fox;fox@x.example\n")
    assert len(shared.people) == 2


def test_a_person_is_recognised_in_another_spelling():
    texts = ("Sean;O'Neil", "sean;O’NEIL", " Sean ; O'Neil")
    lists = [read_people(f"Vorname;Nachname\n{text}\n".encode()) for text in texts]
    assert len({listed.people[0].identity for listed in lists}) == 1


@pytest.mark.parametrize(
    ("data", "code"),
    [
        (b"", "empty"), (b" \n\n", "empty"), (b"PK\x03\x04rest", "is_workbook"), (b"%PDF-1.7", "is_pdf"),
        (b"\n<HTML><table><tr><td>Name</td></tr>", "is_workbook"), (b'<?xml version="1.0"?>', "is_workbook"),
        (b"Anna;7a\nBen;7b\n", "no_headings"), (b"Vorname;Nachname\n", "nobody"),
        (b'Name;Klasse\n"Anna;7a\nBen;7b\n', "open_quote"), (b"Name\nAnna\0Bell\nBen Bar\n", "not_text"),
        (b"Name\n" + b"".join(b"a%d b\n" % number for number in range(PEOPLE_MAX + 1)), "too_many"),
    ],
)  # fmt: skip
def test_other_files_are_rejected_with_the_reason(data, code):
    with pytest.raises(NotAList) as refusal:
        read_people(data)
    assert refusal.value.finding.code == code


@given(st.binary(max_size=200) | st.text(max_size=200).map(str.encode))
def test_any_file_gives_people_or_a_reason(data):
    try:
        read_people(b"Name;Klasse\n" + data)
        decode_table(data)
    except NotAList:
        pass


@pytest.mark.parametrize(
    ("name", "username"),
    [
        (("Jürgen", "Groß"), "juergen.gross"), (("Anna-Lena Marie", "O'Neil"), "annalena.oneil"),
        (("Олександр", "Шевченко"), "oleksandr.shevchenko"), (("Łukasz", "Żółć"), "lukasz.zolc"),
        (("李", "雷"), "member"), (("Pelé", ""), "pele"),
        (("Maximilian", "von Hohenstein-Schwarzenfels"), "m.vonhohensteinschwarzenfe"),
    ],
)  # fmt: skip
def test_usernames_are_made_of_names(name, username):
    assert next(proposals(*name)) == username


@given(st.text(max_size=60), st.text(max_size=60))
def test_every_proposal_is_a_valid_username(first, last):
    names = list(islice(proposals(first, last), 12))
    assert len(set(names)) == 12
    for name in names:
        check_new_username(name, 6)


def test_a_written_table_has_no_formulas_and_can_be_read_again():
    rows = [("name", "group"), ('=HYPERLINK("http://x.example")', "+1"), ("Müller; Anna", "'quoted'")]
    data = write_table(rows)
    cells = list(csv.reader(data.decode("utf-8-sig").splitlines(), delimiter=";"))
    assert cells[0] == ["name", "group"] and cells[2] == list(rows[2])
    assert not any(cell.startswith(("=", "+", "-", "@")) for row in cells for cell in row)
    assert found(data)[0][1] == "+1"


@pytest.mark.parametrize("headings", ["Nom;Prénom", "Apellidos;Nombre", "Nazwisko;Imię", "Фамилия;Имя"])
def test_names_are_found_below_headings_in_other_languages(headings):
    assert [name for name, _, _ in found(f"{headings}\nFox;Léa\nOwl;Léa\n")] == ["Léa Fox", "Léa Owl"]


@pytest.mark.parametrize("headings", ["First name;Sippe", "Surname;Called"])
def test_half_of_the_names_is_not_dropped_silently(headings):
    with pytest.raises(NotAList) as refusal:
        read_people(f"{headings}\nLéa;Fox\n".encode())
    assert refusal.value.finding.values == {"found": headings.partition(";")[2]}


def test_a_name_that_can_be_read_in_two_ways_is_pointed_out():
    listed = read_people("Name\nBen Fox\nVěra Fox\n".encode("cp1250"))
    assert [(one.line, one.code, one.is_skipped) for one in listed.findings] == [
        (3, "doubtful_letters", False)
    ]


def test_first_names_next_to_numbers_are_whole_names():
    assert [name for name, _, _ in found("First name;Phone;Born\nLéa;0123;1 May 2010\n")] == ["Léa"]


@pytest.mark.parametrize("table", ["Name;Sippe\nLéa;Fox", "Username;First name;Sippe\nlea;Léa;Fox"])
def test_names_that_may_be_halves_are_pointed_out(table):
    listed = read_people(table.encode())
    assert listed.people and [(one.code, one.is_skipped) for one in listed.findings] == [
        ("half_names", False)
    ]


@pytest.mark.parametrize(
    ("table", "name"),
    [
        ("Nombre;Apellido 1;Apellido 2\nAna;Ruiz;Gil", "Ana Ruiz Gil"),
        ("Voornaam;Achternaam;Tussenvoegsel\nJan;Dijk;van", "Jan van Dijk"),
    ],
)
def test_a_family_name_may_have_several_columns(table, name):
    assert found(table)[0][0] == name
