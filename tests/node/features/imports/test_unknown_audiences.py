"""If an archive does not say who saw a post, the post becomes a draft, and the report says why."""

import json
from itertools import count

import httpx
import pytest

from cli.user import import_plan
from tests.cli.live import Person, running
from tests.cli.user.test_imports import packed
from tests.node.features.imports.test_api import item, planned
from tests.node.features.imports.test_formats import ME, PUBLIC, mojibake
from tests.node.node_fixture import picture

PHOTO, AT = "media/posts/a.jpg", "2020-01-01T00:00:00Z"
JSON, HTML = "personal_information.json", "personal_information.html"
INSTAGRAM = {"content/posts_1.json": [item("a")]}
BOX = f'<div class="pam "><img src="{PHOTO}"><div class="_3-94">Jan 5, 2021 3:04 pm</div>'
PAGES = {"content/posts_1.html": BOX.encode()}
OLD = {"media.json": {"photos": [{"path": PHOTO, "taken_at": AT}]}}
LABELLED = {"media/posts.json": [{"timestamp": 1_600_000_000, "label_values": [item("a")]}]}
NUMBERS = count()


def profile(value, label="Private Account"):
    return {JSON: {"profile_user": [{"string_map_data": {mojibake(label): {"value": value}}}]}}


def row(value, label="Privates Konto"):
    return {HTML: f"<table><tr><td>{label}<div>{value}</div></td></tr></table>".encode()}


def own(**fields):
    post = {"key": "ab" * 16, "id": "7", "published_at": AT, "created_at": AT, "media": [{"file": PHOTO}]}
    return {"posts/0001.json": {"posts": [post | fields]}}


def index(**fields):
    head = {"format": "heliograph-archive", "version": 1, "made_at": AT, "site": "", "documents": []}
    return {"heliograph.json": head | {"profile": {"username": "a", **fields}}}


def outbox(**fields):
    note = {"type": "Note", "id": f"{ME}/1", "published": AT, "attachment": {"url": PHOTO}}
    return {"outbox.json": {"orderedItems": [note | fields]}}


def statuses(**fields):
    status = {"id": "1", "created_at": AT, "media_attachments": [{"url": PHOTO}]}
    return {"pixelfed-statuses.json": [status | fields]}


THREADS = {
    f"your_instagram_activity/threads/{JSON}": {
        "text_post_app_text_post_app_profile": profile("False")[JSON]["profile_user"]
    }
}
OWN = own(audience="everyone", private=False) | index(private=False)
UNKNOWN = {
    "only threads": INSTAGRAM | THREADS,
    "html only threads": PAGES | {f"threads/{HTML}": row("Falsch")[HTML]},
    "actor cut": outbox(to=PUBLIC) | {"actor.json": b'{"manuallyApprovesFollowers":true'},
    "account cut": statuses(visibility="public") | {"account.json": b'{"pre'},
    "blocks cut": OWN | {"data/blocks.json": b'[{"username":"x'},
    "settings cut": OWN | {"data/account_settings.json": b'[{"federates":false'},
    "missing": INSTAGRAM,
    "cut": INSTAGRAM | {JSON: json.dumps(profile("True")[JSON]).encode()[:-9]},
    "empty": INSTAGRAM | {JSON: b""},
    "wrong shape": INSTAGRAM | {JSON: [1]},
    "other field": INSTAGRAM | profile("False", "Private Email"),
    "null": INSTAGRAM | profile(None),
    "unknown value": INSTAGRAM | profile("Perhaps"),
    "one of two": INSTAGRAM | {f"other/{JSON}": b"{"} | profile("False"),
    "other network": INSTAGRAM | index(private=False),
    "archived posts cut": LABELLED | profile("False") | {"media/archived_posts.json": b'{"ig_'},
    "html missing": PAGES,
    "html cut": PAGES | {HTML: b"<tr><td>Private Account<div>"},
    "html language": PAGES | row("Kweli", "Akaunti ya Faragha"),
    "2018": OLD | {"profile.json": {"username": "a", "biography": ""}},
    "own without index": own(audience="everyone"),
    "own without field": own(audience="everyone") | index(),
    "own scheduled": own(audience="everyone", draft=True, publish_at="2096-01-01T00:00:00Z"),
    "own without audience": own(private=False) | index(private=False),
    "own unknown audience": own(private=False, audience="family"),
    "no recipients": outbox(),
    "followers without actor": outbox(to=f"{ME}/followers"),
    "no visibility": statuses(),
    "unknown visibility": statuses(visibility="circle"),
    "followers without account": statuses(visibility="private"),
}
KNOWN = {
    "threads": INSTAGRAM | profile("False") | THREADS,
    "html threads": PAGES | row("Falsch") | {f"threads/{HTML}": row("Wahr")[HTML]},
    "public": INSTAGRAM | profile("False"),
    "private": INSTAGRAM | profile("True"),
    "russian": INSTAGRAM | profile(mojibake("Нет"), "Закрытый аккаунт"),
    "labelled": LABELLED | profile("False"),
    "html": PAGES | row("Falsch"),
    "html entities": PAGES | row("N&#227;o", "Conta privada"),
    "2018": OLD | {"profile.json": {"username": "a", "biography": "", "private_account": False}},
    "own": own(audience="everyone", private=False),
    "own 1.0": own(audience="everyone") | index(private=False),
    "outbox": outbox(to=PUBLIC),
    "followers": outbox(to=f"{ME}/followers") | {"actor.json": {"manuallyApprovesFollowers": False}},
    "pixelfed": statuses(visibility="private", account={"locked": False}),
}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with running(tmp_path_factory.mktemp("node") / "data") as url:
        yield url


@pytest.fixture
def person(site, tmp_path):
    return Person(site, tmp_path / "home").sign_up(f"user{next(NUMBERS)}")


def imported(person, folder, documents, *options):
    """Import each document as a part of its own, and return the report, the post's notes and the drafts."""
    files = (documents | {PHOTO: picture()}).items()
    parts = [packed(folder / f"{number}.zip", dict([file])) for number, file in enumerate(files)]
    is_damaged = any(name.endswith(".json") and isinstance(content, bytes) for name, content in files)
    report = json.loads(person.type("import", *parts, *options, "--json", code=int(is_damaged)).stdout)
    [notes] = [result.get("notes", []) for result in report["items"] if result["state"] == "imported"]
    return report, notes, person.json("drafts")["posts"]


@pytest.mark.slow
@pytest.mark.parametrize("case", UNKNOWN)
def test_an_unknown_audience_makes_a_draft(person, tmp_path, case):
    _, notes, [draft] = imported(person, tmp_path, UNKNOWN[case])
    assert "unknown_audience" in notes and not draft.get("publish_at")


@pytest.mark.parametrize("case", KNOWN)
@pytest.mark.slow
def test_a_known_audience_is_kept(person, tmp_path, case):
    report, notes, drafts = imported(person, tmp_path, KNOWN[case])
    assert (notes, drafts, report["settings"]) == ([], [], ["private"] * (case == "private"))


@pytest.mark.parametrize("case", ["missing", "cut", "no visibility", "own without audience", "blocks cut"])
def test_an_explicit_choice_publishes(person, tmp_path, case):
    assert imported(person, tmp_path, UNKNOWN[case], "--visibility", "everybody")[1:] == ([], [])


@pytest.mark.parametrize("others", [{}, UNKNOWN["blocks cut"]])
def test_albums_and_highlights_of_an_unknown_account_show_nothing(person, site, tmp_path, others):
    documents = own(audience="followers", draft=True, story=True) | {
        "data/albums.json": [{"title": "Walk", "audience": "everyone", "photos": [{"post": "/p/7"}]}],
        "data/highlights.json": [{"title": "Best", "stories": ["7"]}],
    }
    report, _, [draft] = imported(person, tmp_path, others | documents)
    assert report["unknown_audience"] and [made["name"] for made in report["collections"]] == ["album Walk"]
    assert httpx.get(f"{site}/v1/users/{draft['user']['id']}/albums").json()["albums"] == []


def test_the_advice_for_drafts_works(person, tmp_path):
    archive = packed(tmp_path / "a.zip", INSTAGRAM | {PHOTO: picture()})
    advice = person.type("import", archive).stderr
    assert "edit POST --publish" in advice and "delete the drafts" in advice
    [draft] = person.json("drafts")["posts"]
    person.type("delete", draft["id"], "--yes")
    assert imported(person, tmp_path, INSTAGRAM, "--visibility", "everybody")[1:] == ([], [])


@pytest.fixture
def older_node(monkeypatch):
    """Changes the plans at the client, because the node is another process."""

    def released(*request, content, headers, send=import_plan.resuming):
        body = json.dumps({"visibility": "everybody"} | json.loads(content)).encode()
        plan = send(*request, content=body, headers=headers).json()
        del plan["states_privacy"]
        return httpx.Response(200, json=plan)

    monkeypatch.setattr(import_plan, "resuming", released)


@pytest.mark.parametrize("case", ["public", "threads", "html", "2018", "own 1.0", "outbox", "followers"])
@pytest.mark.slow
def test_an_older_node_publishes_an_intact_archive(person, tmp_path, older_node, case):
    report, notes, drafts = imported(person, tmp_path, KNOWN[case])
    assert (notes, drafts, report["unknown_audience"], report["older_node"]) == ([], [], False, True)


@pytest.mark.parametrize(
    "case",
    ["missing", "cut", "html cut", "only threads", "actor cut", "followers without actor", "own scheduled"],
)
@pytest.mark.slow
def test_an_older_node_gets_drafts_without_a_readable_privacy_file(person, tmp_path, older_node, case):
    report, _, [draft] = imported(person, tmp_path, UNKNOWN[case])
    assert report["unknown_audience"] and not draft.get("publish_at")


def test_a_node_that_reads_no_privacy_is_named_as_the_cause(person, tmp_path, older_node, monkeypatch):
    class WithoutRestores(import_plan.Documents, frozen=True, rename={"restores": "absent"}):
        restores: bool = False

    monkeypatch.setattr(import_plan, "Documents", WithoutRestores)
    report = person.type("import", packed(tmp_path / "a.zip", KNOWN["private"] | {PHOTO: picture()})).stderr
    assert "older release" in report and "archive" not in report and person.json("drafts")["posts"]


@pytest.mark.slow
async def test_the_plan_has_drafts_for_clients_that_look_no_further(node):
    ada = await node.sign_up("ada")
    [post] = (await planned(ada, [item("a")]))["posts"]
    assert post["draft"] and "unknown_audience" in post["notes"]
    archived = {"media": [{"uri": "media/archived_posts/202301/a.jpg"}]}
    plan = await planned(ada, [item("a"), archived], "media/posts.json", visibility="everybody")
    assert [post["draft"] for post in plan["posts"]] == [False, True]
