"""A list that version 1.2 imported gives nobody a second account, and nobody that of another person.

Each case first imports the cells that 1.2 read, under headings that both versions read alike.
"""

import pytest

from tests.node.features.sign_up.test_list_choices import accounts, codes, send

pytestmark = pytest.mark.slow

CASES = {
    "usernames": (
        "Vorname;Nachname\nAna;García\nBo;Birch\n",
        "Nombre;Apellidos;Usuario\nAna;García;agarcia\nBo;Birch;b-birch\nCy;Cedar;ccedar\n",
        ["ana.garcia", "bo.birch", "ccedar"],
    ),
    "namesakes with usernames": (
        "Name\nLéo Martin\n",
        "Nom;Prénom;Nom d'utilisateur\nMartin;Léo;lmartin\nMartin;Léo;lmartin2\n",
        ["leo.martin", "lmartin2"],
    ),
    "optional name": (
        "Name\nAlder\nBo Cedar\n",
        "Nom;Nom d'usage;Prénom\nAlder;;Ada\nBirch;Cedar;Bo\nAlder;;Cy\n",
        ["alder", "bo.cedar", "cy.alder"],
    ),
    "preferred name": (
        "Vorname;Nachname\nBob;Nash, Robert\n",
        'Student,Preferred first name\n"Nash, Robert",Bob\n',
        ["bob.nashrobert"],
    ),
    "numbers": (
        "Name;Klasse\nKim Kay;6A\nKim Kay;6B\n",
        "Nom;Prénom;Courriel;INE;Classe\nKay;Kim;k2@x.example;124;6B\nKay;Kim;k@x.example;123;6A\n",
        ["kim.kay2", "kim.kay"],
    ),
    "numbers in one class": (
        "Name;Klasse\nKim Kay;6A\n",
        "Nom;Prénom;INE;Classe\nKay;Kim;123;6A\nKay;Kim;124;6A\n",
        ["kim.kay", "kim.kay2"],
    ),
    "mirrored names": (
        "Vorname;Nachname\nMARTIN;Paul\nPAUL;Martin\n",
        "Nom\nMARTIN Paul\nPAUL Martin\n",
        ["martin.paul", "paul.martin"],
    ),
}


@pytest.mark.parametrize("case", CASES)
async def test_everybody_keeps_their_account(node, case):
    as_read_before, text, expected = CASES[case]
    before = accounts(await send(node, as_read_before, create=True))
    report = await send(node, text, create=True)
    assert accounts(report) == expected
    assert {person["username"] for person in report["people"] if person["state"] != "new"} == set(before)
    headings, *lines = text.splitlines()
    assert accounts(await send(node, "\n".join([headings, *lines[::-1]]), create=True)) == expected[::-1]


@pytest.mark.parametrize("heading", ["Sections", "Courriel"])
async def test_a_further_line_of_a_person_is_reported(node, heading):
    await send(node, "Name\nIda Ivy\n", create=True)
    text = f"Name;{heading};Club\nIda Ivy;a;Chess\nIda Ivy;b;Chess\n"
    for choices in ({}, {"group_column": "Club"}):
        report = await send(node, text, create=True, **choices)
        assert accounts(report) == ["ida.ivy"] and "namesake_left_out" in codes(report)
