"""The web app and the API below a path of a host, with a proxy that removes the path or keeps it."""

import re
from pathlib import Path

import httpx
import pytest

from node.runtime.settings import LATER_PATHS, OWN_PATHS
from node.web.assets import FOLDERS
from tests.node.node_fixture import PASSWORD, picture, running
from tests.node.web.visitors import HTML, Elements, csrf_of

PUBLIC = "https://example.org/club/photos"
ROOT = "/club/photos"
WEB = Path(__file__).parents[3] / "node/web"
PAGES = ("/", "/people", "/new", "/settings", "/notifications", "/requests", "/blocks", "/@ada")


@pytest.fixture(params=["removed", "left"])
async def site(request, tmp_path):
    """A node and a function that sends requests like a proxy, which removes the path or keeps it."""
    async with running(tmp_path / "node", f"http.public_url={PUBLIC}") as node:
        before = ROOT if request.param == "left" else ""
        headers = {**HTML, "Origin": "https://example.org"}
        cookies = {}
        async with httpx.AsyncClient(trust_env=False, timeout=20, headers=headers) as http:

            async def ask(method, address, **rest):
                """Send a request. `address` is the URL in the browser, which must contain the path."""
                address = address.removeprefix("https://example.org")
                assert address.startswith(ROOT + "/"), address
                url = node.url + before + address.removeprefix(ROOT)
                answer = await http.request(method, url, **rest)
                for line in answer.headers.get_list("Set-Cookie"):
                    cookie, *attributes = line.split("; ")
                    assert f"Path={ROOT}/" in attributes and not cookie.startswith("__Host-"), line
                    name, _, cookies[name] = cookie.partition("=")
                http.cookies.clear()
                http.headers["Cookie"] = "; ".join(f"{name}={value}" for name, value in cookies.items())
                return answer

            yield node, ask


@pytest.mark.slow
async def test_every_address_in_a_page_begins_with_the_path(site):
    node, ask = site
    signing_up = (await ask("GET", f"{ROOT}/sign-up?next=/people")).text
    fields = {"csrf": csrf_of(signing_up, f"{ROOT}/sign-up"), "username": "ada", "password": PASSWORD}
    entered = await ask("POST", f"{ROOT}/sign-up", data={**fields, "next": "/people"})
    assert (entered.status_code, entered.headers["Location"]) == (303, f"{ROOT}/people")
    ada = await node.sign_in("ada")
    post = await ada.post_photo(picture(), caption="For @ada")
    await ada.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "By @ada"})
    loaded = set()
    for path in (*PAGES, f"/p/{post['id']}", f"/p/{post['id']}/likes"):
        answer = await ask("GET", ROOT + path)
        assert answer.status_code == 200, (path, answer.text[:300])
        for tag, attributes in Elements(answer.text).all:
            for name in ("href", "src", "action"):
                address = attributes.get(name)
                if address is None or address.startswith(("#", f"{PUBLIC}/")):
                    continue
                assert address.startswith(f"{ROOT}/"), (path, tag, address)
                if tag in ("link", "script"):
                    loaded.add(address)
        assert f'href="{ROOT}/@ada"' in answer.text
    manifest = (await ask("GET", f"{ROOT}/manifest.webmanifest")).json()
    assert manifest["scope"] == manifest["start_url"] == manifest["id"] == f"{ROOT}/"
    loaded |= {icon["src"] for icon in manifest["icons"]} | {post["media"][0]["urls"]["large"]["jpeg"]}
    for address in sorted(loaded):
        assert (await ask("GET", address)).status_code == 200, address
    shell = re.search(r"SHELL = (\[.*\]);", (await ask("GET", f"{ROOT}/sw.js")).text)[1]
    assert all(address.startswith(f'"{ROOT}/') for address in shell.strip("[]").split(","))
    for address, there in (("/people/", "/people"), ("/nobody/", "/nobody")):
        assert (await ask("GET", ROOT + address)).headers["Location"] == ROOT + there
    api = (await ask("GET", f"{ROOT}/openapi.json")).json()
    assert api["servers"] == [{"url": ROOT}]
    docs = Elements((await ask("GET", f"{ROOT}/docs")).text)
    for address in (docs.named("link")[0]["href"], docs.named("script")[0]["src"]):
        assert (await ask("GET", address)).status_code == 200


@pytest.mark.slow
async def test_the_path_without_a_trailing_slash_redirects_to_the_home_page(tmp_path):
    async with running(tmp_path / "node", f"http.public_url={PUBLIC}") as node:
        answer = await node.http.get(ROOT, headers=HTML)
        assert (answer.status_code, answer.headers["Location"]) == (303, f"{ROOT}/")


async def test_after_signing_in_users_return_to_the_requested_page(site):
    _, ask = site
    answer = await ask("GET", f"{ROOT}/settings")
    assert answer.headers["Location"] == f"{ROOT}/sign-in?next=%2Fsettings"


@pytest.mark.slow
def test_the_path_of_a_page_is_not_mistaken_for_the_path_of_the_site():
    """Add the first word of a new page's path to LATER_PATHS."""
    sources = "".join(file.read_text() for file in WEB.parent.rglob("*.py"))
    routes = re.findall(r'(?:routes\.add\(\s*"\w+",\s*|blueprint\.get\()"/([^"/<@]+)', sources)
    assert len(set(routes)) > 15 and set(routes) - {"metrics"} <= {*OWN_PATHS, *LATER_PATHS}


@pytest.mark.slow
async def test_a_site_can_stay_below_the_path_of_a_later_page(tmp_path):
    async with running(tmp_path / "node", "http.public_url=https://example.org/stories") as node:
        for path in ("/stories/sign-up", "/sign-up", "/stories/"):
            answer = await node.http.get(path, headers=HTML)
            assert answer.status_code == 200, path
            assert "/stories/assets/" in answer.text


def test_templates_and_scripts_create_addresses_only_with_href():
    """Other addresses would fail when a node is served below a path."""
    for template in WEB.parent.rglob("templates/*.html"):
        found = re.findall(r'(?:href|action|src)="/[^"]*"', template.read_text())
        assert not found, (template.name, found)
    for script in (path for folder in FOLDERS for path in folder.rglob("*.js")):
        for line in script.read_text().splitlines():
            found = re.search(r'(?:href: |assign\(|fetch\(|pathname [!=]==? |Path=)["`]?/', line)
            assert not found, (script.name, line)
