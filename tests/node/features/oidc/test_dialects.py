"""Providers that redirect, have their own claims, or need other parameters."""

from contextlib import aclosing
from urllib.parse import parse_qsl, urlsplit

import pytest
from structlog.testing import capture_logs

from node.features.oidc.group_rules import local_names, role_of
from node.features.oidc.provider.client import Provider
from node.features.oidc.provider.endpoints import REDIRECTS_MAX
from node.features.oidc.provider.tokens import read_person
from node.runtime.settings import Oidc
from tests.node.features.oidc.fake_provider import DISCOVERY, FakeProvider
from tests.node.features.oidc.sites import JOIN, fields_of, newcomer, returning, site_of
from tests.node.features.oidc.test_check import findings
from tests.node.features.oidc.test_provider import fake as fake
from tests.node.features.oidc.test_provider import refused, sign_in, start

UUID = "0b6f3c1e-7a52-4d0c-9f11-5c2e8d4a6b70"
CLASS = {"id": "7f3c", "act": "klasse.7a", "name": "Klasse 7a"}


def redirect(location, status=301):
    return status, b"", {"Location": location}


@pytest.fixture
async def client(fake, tmp_path):
    async with aclosing(Provider(fake.settings(tmp_path, admin_groups=("it",)))) as client:
        yield client


async def test_redirects_within_the_origin_are_followed(fake, client, tmp_path):
    fake.answers = {DISCOVERY: redirect("/index.php/a"), "/index.php/a": redirect("b?c=d", 302)}
    fake.answers["/index.php/b?c=d"] = 200, fake.metadata
    paths = {"jwks_uri": "/keys", "token_endpoint": "/token", "userinfo_endpoint": "/userinfo"}
    for name, path in paths.items():
        fake.metadata[name] += "/"
        fake.answers[f"{path}/"] = redirect(fake.issuer + path, 308)
    fake.userinfo = {"groups": ["it"]}
    assert (await sign_in(fake, client)).groups == ("it",)
    assert not await findings(fake.settings(tmp_path))


@pytest.mark.parametrize("path", [DISCOVERY, "/keys", "/token", "/userinfo"])
async def test_no_redirect_leaves_the_origin(fake, tmp_path, path):
    with FakeProvider() as other:
        host = urlsplit(other.issuer).netloc
        settings = fake.settings(tmp_path, allowed_hosts=(host,), admin_groups=("it",))
        async with aclosing(Provider(settings)) as client:
            https, with_user = fake.issuer.replace("http", "https"), f"{fake.issuer}@{host}"
            for origin in (other.issuer, f"//{host}", https, with_user, "http://["):
                fake.answers[path] = redirect(origin + path, 307)
                await refused(sign_in(fake, client), "setup", "same scheme, host and port")
        assert not other.requests


async def test_redirects_are_limited(fake, client):
    fake.answers[DISCOVERY] = redirect(DISCOVERY)
    await refused(start(client), "setup", "redirect")
    assert fake.requests[DISCOVERY] == REDIRECTS_MAX + 1
    fake.answers = {"/token": redirect("/sign-in", 302)}
    await refused(sign_in(fake, client), "setup", "307")
    assert not fake.requests["/sign-in"]


@pytest.mark.parametrize(
    ("claim", "names", "ids"),
    [
        ([CLASS, "it"], ("klasse.7a", "Klasse 7a", "it"), ("7f3c",)),
        ({"7f3c": CLASS}, ("klasse.7a", "Klasse 7a"), ("7f3c",)),
        (CLASS, ("klasse.7a", "Klasse 7a"), ("7f3c",)),
        ([{"id": "ROLE_TEACHER", "displayName": "Lehrer"}], ("Lehrer",), ("ROLE_TEACHER",)),
        ([{"value": 12, "display": "Choir"}], ("Choir",), ("12",)),
        ([12, True], (), ("12",)),
        ({UUID: "Choir"}, ("Choir",), (UUID,)),
        ({"0": "it", "2": "7a"}, ("it", "7a"), ("0", "2")),
        ({"it": {"1234": "school.example"}, "7a": "office"}, ("it", "7a"), ()),
        ([{"name": ["it"], "id": True, "act": "\0", "owner": "it"}, [CLASS], None], (), ()),
    ],
)
def test_groups_as_objects(claim, names, ids):
    person = read_person({"sub": "ann", "groups": claim}, {}, Oidc())
    assert (person.groups, person.group_ids) == (names, ids)


def test_an_id_matches_no_prefix():
    settings = Oidc(member_groups=("7*=Year 7", "7f3c=Choir", "Klasse*"))
    person = read_person({"sub": "ann", "groups": [CLASS]}, {}, settings)
    assert local_names(settings, person.groups, person.group_ids) == {"Choir", "Klasse 7a"}


@pytest.mark.parametrize(
    ("field", "own", "other"),
    [("act", "admins", "chess"), ("gid", "admins", "chess"), ("path", "/admins", "/pupils/admins")],
)
def test_a_display_name_cannot_pass_for_the_unique_name_of_admins(field, own, other):
    settings = Oidc(admin_groups=(own,))
    for unique, role in ((other, "user"), (own, "admin")):
        person = read_person({"sub": "ann", "groups": [{field: unique, "name": "admins"}]}, {}, settings)
        assert role_of(settings, [*person.groups, *person.group_ids]) == role


@pytest.mark.parametrize(
    ("entry", "claim_of"),
    [
        ("choir", lambda unique, name: [{"id": "1", "act": unique, "name": name}]),
        (UUID, lambda unique, name: [{"value": unique, "display": name}]),
        (UUID, lambda unique, name: {unique: name}),
    ],
)
def test_a_display_name_that_copies_a_unique_one_gives_nothing(entry, claim_of):
    settings = Oidc(allowed_groups=(entry,), member_groups=(f"{entry}=Singers",))
    other = UUID.replace("0", "1")
    for unique, name, expected in (
        (entry, "Choir", ("user", {"Singers"})),
        (other, entry, (None, set())),
        (other, f"/{entry}", (None, set())),
    ):
        person = read_person({"sub": "ann", "groups": claim_of(unique, name)}, {}, settings)
        role = role_of(settings, [*person.groups, *person.group_ids])
        assert (role, local_names(settings, person.groups, person.group_ids)) == expected


@pytest.mark.slow
async def test_groups_as_objects_admit_and_give_roles(provider, tmp_path):
    async with site_of(provider, tmp_path, "oidc.groups_claim=iserv:groups") as site:
        provider.userinfo = {"iserv:groups": [{"id": "1", "act": "pupils", "name": "Schüler"}]}
        ada = await newcomer(site, "ada")
        provider.userinfo = {"iserv:groups": {"office": {"id": "office", "act": "b", "name": "Büro"}}}
        await returning(site, "ada")
        assert (await ada.me())["role"] == "admin"


@pytest.mark.parametrize(
    ("claims", "expected"),
    [
        ({"unique_name": "SCHOOL\\ann", "commonname": "Ann A."}, ("ann", "Ann A.", "")),
        ({"cognito:username": "ann", "emails": ["a@b.example"]}, ("ann", "", "a@b.example")),
        ({"upn": "1@b.example", "preferred_username": "ann"}, ("ann", "", "")),
    ],
)
def test_other_claims_for_names(claims, expected):
    person = read_person({"sub": "1"} | claims, {}, Oidc())
    assert (person.username, person.name, person.email) == expected


@pytest.mark.slow
async def test_adfs_needs_no_userinfo_and_suggests_the_upn(provider, tmp_path):
    provider.metadata["access_token_issuer"] = f"{provider.issuer}/services/trust"
    provider.answers["/userinfo"] = 401, b""
    async with site_of(provider, tmp_path, "oidc.allowed_groups=") as site:
        browser = await returning(site, "x/Y=", upn="lovelace@school.example", groups=None)
        assert browser.answer.status_code == 303
        assert fields_of(await browser.get(JOIN), JOIN)["username"] == "lovelace"


@pytest.mark.slow
async def test_a_failing_userinfo_takes_no_role_away(site, provider):
    provider.answers["/userinfo"] = 401, b""
    ada = await newcomer(site, "ada", groups=["office"])
    assert (await returning(site, "ada", groups=None)).answer.status_code == 502
    assert (await ada.me())["role"] == "admin"


async def test_authentik_gets_a_short_age_in_place_of_the_prompt(fake, client):
    fake.metadata["authorization_endpoint"] = f"{fake.issuer}/application/o/authorize/"
    query = dict(parse_qsl(urlsplit(await start(client, asks_again=True)).query))
    assert "prompt" not in query and query["max_age"] == "15"
    assert "max_age=60" in await start(client)


@pytest.mark.parametrize(
    ("offered", "scopes", "warning"),
    [
        (["profile", "groups"], ("profile",), "'groups'"),
        (["iserv:groups", 7], (), "'iserv:groups'"),
        (None, (), "'groups'"),
        (["profile"], ("profile", "groups"), "does not list 'groups'"),
        (["profile", "groups"], ("groups",), None),
        (["profile"], ("profile",), None),
    ],
)
async def test_the_check_names_a_missing_scope(fake, tmp_path, offered, scopes, warning):
    fake.metadata["scopes_supported"] = offered
    settings = fake.settings(tmp_path, scopes=scopes, allowed_groups=("pupils",))
    detail = (await findings(settings, "warning")).get("scopes")
    assert (warning in detail and "oidc.scopes" in detail) if warning else detail is None


@pytest.mark.slow
@pytest.mark.parametrize(("allowed", "status"), [("pupils", 403), ("", 303)])
async def test_the_log_names_a_missing_scope(provider, tmp_path, allowed, status):
    async with site_of(provider, tmp_path, f"oidc.allowed_groups={allowed}") as site:
        with capture_logs() as lines:
            assert (await returning(site, "ada", groups=None)).answer.status_code == status
    assert any("oidc.scopes" in line.get("reason", "") for line in lines)
