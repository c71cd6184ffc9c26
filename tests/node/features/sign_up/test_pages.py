"""Pages around joining a site: applications, texts to accept, imported lists, invitations by members, and the
site's look. All of them work without scripts."""

import re
from urllib.parse import quote

import pytest

from node.features.sign_up.list_views import group_order
from tests.node.node_fixture import PASSWORD, picture, running
from tests.node.web.visitors import Elements, Visitor, csrf_of

LIST = "Name;Vorname;Klasse\r\nMüller;Anna;7a\r\n=Bär;Ben;7b\r\n;Cem;7b\r\n".encode("cp1252")


async def admin_visitor(node, visitor, name="root"):
    """Make an admin who is signed in to the visitor's browser."""
    body = {"username": name, "password": PASSWORD, "role": "admin"}
    assert (await node.admin.post("/v1/admin/accounts", json=body)).status_code == 201
    assert (await visitor.sign_in(name)).status_code == 303


async def send_form(visitor, page, action, files=None, **fields):
    """Fill in a form with files."""
    csrf = csrf_of((await visitor.get(page)).text, action)
    files = {name: (name, data) for name, data in (files or {}).items()}
    texts = {name: (None, text) for name, text in {"csrf": csrf, **fields}.items()}
    return await visitor.http.post(action, files={**texts, **files})


@pytest.mark.slow
async def test_moderators_decide_about_applications(node):
    async with Visitor(node) as root, Visitor(node) as ben, Visitor(node) as cem:
        await admin_visitor(node, root)
        form = {
            "name": "Choir",
            "sign_up": "approval",
            "question": "Which <b>voice</b>?",
            "invitations_each": 0,
        }
        assert (await root.send("/admin/site", "/admin/site", **form)).status_code == 303
        page = (await ben.get("/sign-up")).text
        assert "Which &lt;b&gt;voice&lt;/b&gt;?" in page
        silent = await ben.send("/sign-up", "/sign-up", username="ben", password=PASSWORD)
        assert silent.status_code == 403 and "Please answer the question" in silent.text
        for visitor, name in ((ben, "ben"), (cem, "cem")):
            fields = {"username": name, "password": PASSWORD, "answer": f"{name}: tenor"}
            assert "Request sent" in (await visitor.send("/sign-up", "/sign-up", **fields)).text
        assert "An admin has not decided" in (await ben.sign_in("ben")).text
        assert "2 people wait" in (await root.get("/settings")).text
        page = (await root.get("/admin/applications")).text
        assert "2 people wait" in page and "cem: tenor" in page
        boxes = [one["name"] for one in Elements(page).named("input") if one["name"].startswith("user-")]
        path = "/admin/applications"
        nobody = await root.send(path, path, do="approve")
        assert nobody.status_code == 422 and "Choose at least one person." in nobody.text
        await root.send(path, path, do="approve", **{boxes[0]: "on"})
        await root.send(path, path, do="reject", reason="No more <tenors>.", **{boxes[1]: "on"})
        assert (await ben.sign_in("ben")).status_code == 303
        assert "No more &lt;tenors&gt;." in (await cem.sign_in("cem")).text
        assert (await ben.http.get(path)).status_code == 404


@pytest.mark.slow
async def test_members_accept_changed_texts_before_they_post(node):
    ada = await node.sign_up("ada")
    async with Visitor(node) as root, Visitor(node) as member, Visitor(node) as guest:
        await admin_visitor(node, root)
        await member.sign_in("ada")
        texts = "/admin/texts"
        long = "§ 1 ü\n" * 4000 + "See https://example.org/law <script>"
        assert (
            await root.send(f"{texts}/terms", f"{texts}/terms", text=long, important="on")
        ).status_code == 303
        await root.send(f"{texts}/minimum-age", f"{texts}/minimum-age", text="16")
        assert (await root.send(f"{texts}/minimum-age", f"{texts}/minimum-age", text="x")).status_code == 422
        page = (await guest.get("/docs/site/terms")).text
        assert 'href="https://example.org/law"' in page and "&lt;script&gt;" in page
        assert "/docs/site/terms" in (await guest.get("/")).text
        await guest.get("/docs/site/rules", 404)
        assert "at least 16 years old" in (await guest.get("/sign-up")).text
        assert 'href="/settings/texts?next=%2Fpeople%3Fq%3Da"' in (await member.get("/people?q=a")).text
        for form in ("/new", "/stories/new"):  # nobody fills in what would be refused
            leads = (await member.get(form, 303)).headers["Location"]
            assert leads == f"/settings/texts?next={quote(form, safe='')}"
            assert f'name="next" value="{form}"' in (await member.get(leads)).text
        blocked = await ada.ask("POST", "/v1/posts/1/like")
        assert blocked.json()["code"] == "texts_not_accepted"
        assert (await ada.ask("GET", "/v1/feed")).status_code == 200
        html = (await member.get("/settings/texts?next=/people")).text
        [version] = re.findall(r'name="texts_version" value="(\d+)"', html)
        accepted = await member.send(
            "/settings/texts", "/settings/texts", texts_version=version, next="/people"
        )
        assert accepted.headers["Location"] == "/people"
        assert "Read and accept" not in (await member.get("/people")).text
        assert (await ada.ask("POST", "/v1/posts/1/like")).json()["code"] == "not_found"
        assert "Version" in (await root.get(f"{texts}/terms")).text
        await guest.sign_up("eve", texts_version=version)
        assert "Read and accept" not in (await guest.get("/people")).text
        late = {"username": "old", "password": PASSWORD}
        assert (await node.http.post("/v1/users", json=late)).json()["code"] == "texts_not_accepted"


@pytest.mark.slow
async def test_an_admin_imports_a_list_and_people_sign_in_with_their_cards(node):
    async with Visitor(node) as root, Visitor(node) as anna, Visitor(node) as ben:
        await admin_visitor(node, root)
        await node.admin.post("/v1/admin/site", json={"sign_up": "closed"})
        path = "/admin/import"
        wrong = await send_form(root, path, path, {"list": b"PK\x03\x04..."})
        assert wrong.status_code == 422 and "save it as CSV" in wrong.text
        preview = (await send_form(root, path, path, {"list": LIST})).text
        assert "2 people found." in preview and "Line 4:" in preview and "anna.mueller" in preview
        assert (await node.admin.get("/v1/admin/accounts/by-name/anna.mueller")).status_code == 404
        [text] = [one["value"] for one in Elements(preview).named("input") if one.get("name") == "list"]
        made = await send_form(root, path, path, {"list": text.encode()}, do="create")
        assert made.headers["Location"].startswith(f"{path}/links?imported=2-")
        cards = (await root.get(f"{path}/links")).text
        assert "These links work only on this computer." in cards
        links = re.findall(r'href="[^"]*(/join/[^"]+)"', cards)
        password = re.search(r"ben.baer</dd>.*?<code>([^<]+)", cards, re.DOTALL)[1]
        table = await root.get(f"{path}/links.csv")
        assert table.content.startswith(b"\xef\xbb\xbf") and '"7a";"anna.mueller"' in table.text
        page = (await anna.get(links[0])).text
        assert "Hello Anna Müller!" in page and 'readonly value="anna.mueller"' in page
        token = links[0].rpartition("/")[2]
        fields = {"username": "anna.mueller", "password": PASSWORD, "invitation": token}
        assert (await anna.send(links[0], "/sign-up", **fields)).status_code == 303
        assert (await anna.get("/")).status_code == 200
        first = await ben.sign_in("ben.baer", password.upper().replace("-", " "))
        assert first.headers["Location"] == links[1]
        again = (await send_form(root, path, path, {"list": LIST})).text
        assert "0 accounts are new." in again and "in use" in again
        await ben.get(links[0], 403)


@pytest.mark.slow
async def test_a_list_that_a_spreadsheet_has_saved_again_creates_no_second_accounts(node):
    async def send(text, create=True):
        query = "?create=true" if create else ""
        answer = await node.admin.post(f"/v1/admin/accounts/import{query}", content=text.encode())
        return answer.json()

    form = await node.admin.post("/v1/admin/accounts/import", files={"list": b"Name\nAnna\n"})
    assert form.status_code == 415 and "--data-binary" in form.json()["detail"]
    head = "Vorname;Nachname;Nummer;Schülernummer\n"
    first = await send(head + "Anna;Bär;1;0042\nBen;Bär;2;0043\n")
    assert [one["state"] for one in first["people"]] == ["new", "new"]
    again = await send(head + "Ben;Bär;1;43\nAnna;Bär;2;42,00\n")
    assert [one["state"] for one in again["people"]] == ["waiting", "waiting"] and not again["problems"]
    await send("Vorname;Nachname\nCem;Can\n")
    more = await send("Vorname;Nachname;E-Mail;Schülernummer\nCem;Can;c@x.example;44\n")
    assert [(one["username"], one["state"]) for one in more["people"]] == [("cem.can", "waiting")]
    twice = await send("Vorname;Nachname;Schülernummer\nCem;Can;44\nCem;Can;45\n", create=False)
    assert [one["state"] for one in twice["people"]] == ["new", "new"]
    found = await send("Vorname;Nachname\nANNA;Bär\n", create=False)
    assert found["people"][0]["username"] == "anna.baer2"
    assert [one["code"] for one in found["problems"]] == ["namesake"]
    async with Visitor(node) as root:
        await admin_visitor(node, root)
        page = (
            await send_form(root, "/admin/import", "/admin/import", {"list": b"Name\nAnna B\xe4r\n"})
        ).text
        assert "Please check" in page and "left out" not in page and "anna.baer, who has an account" in page


async def test_a_forbidden_name_keeps_the_form(node):
    words = {"words": [{"entry": "rude", "action": "reject"}]}
    assert (await node.admin.post("/v1/admin/forbidden-words", json=words)).status_code == 204
    async with Visitor(node, **{"Accept-Language": "de"}) as eve:
        answer = await eve.send(
            "/sign-up", "/sign-up", username="rude", display_name="Eve", password=PASSWORD
        )
        assert (
            answer.status_code == 422 and "nicht erlaubt sind" in answer.text and 'value="Eve"' in answer.text
        )


def test_class_9_comes_before_class_10():
    assert sorted(["10a", "9b", "Choir", "9a", ""], key=group_order) == ["", "9a", "9b", "10a", "Choir"]


@pytest.mark.slow
async def test_members_invite_people_if_the_admins_allow_it(node):
    await node.admin.post("/v1/admin/site", json={"sign_up": "invitation"})
    ada = {"username": "ada", "password": PASSWORD}
    await node.admin.post("/v1/admin/accounts", json=ada)
    async with Visitor(node) as member, Visitor(node) as guest:
        await member.sign_in("ada")
        path = "/settings/invitations"
        await member.get(path, 404)
        await node.admin.post("/v1/admin/site", json={"invitations_each": 1})
        assert path in (await member.get("/settings")).text
        await member.send(path, path, note="<Ben>")
        page = (await member.get(path)).text
        assert "&lt;Ben&gt;" in page and "You can invite 0 more people." in page
        link = re.search(r"/join/[\w-]+", page)[0]
        fields = {"username": "ben", "password": PASSWORD, "invitation": link.rpartition("/")[2]}
        assert (await guest.send(link, "/sign-up", **fields)).status_code == 303
        found = (await node.admin.get("/v1/admin/accounts/by-name/ada")).json()
        await node.admin.post(f"/v1/admin/accounts/{found['id']}/suspend")


@pytest.mark.slow
async def test_an_admin_changes_the_look_after_a_preview(node):
    ada = await node.sign_up("ada")
    shown = (await ada.post_photo(picture((9, 200, 9)), caption="chosen"))["id"]
    await ada.post_photo(picture((9, 9, 200)), caption="other")
    await node.settled()
    async with Visitor(node) as root, Visitor(node) as guest:
        await admin_visitor(node, root)
        look = {
            "name": "Sun Club", "colours": "sea", "welcome": "Hello <b>you</b>\nhttps://example.org",
            "front_page": "chosen", "posts": f"{node.url}/p/{shown}\n{node.url}/p/{int(shown) + 1}",
        }  # fmt: skip
        logo = {"picture": picture((200, 0, 0), (300, 100), "PNG")}
        preview = await send_form(root, "/admin/look", "/admin/look", logo, do="preview", **look)
        assert preview.status_code == 200 and 'data-colours="sea"' in preview.text
        assert "Hello &lt;b&gt;you&lt;/b&gt;" in preview.text and "1 chosen post isn’t public" in preview.text
        assert "Sun Club" not in (await guest.get("/")).text
        html = preview.text
        unsaved = {
            one["name"]: one["value"] for one in Elements(html).named("input") if one["type"] == "hidden"
        }
        saved = await root.http.post(
            "/admin/look", files={name: (None, text) for name, text in {**unsaved, "do": "save"}.items()}
        )
        assert saved.status_code == 303
        page = (await guest.get("/")).text
        assert 'data-colours="sea"' in page and "Sun Club" in page and page.count('class="tile') == 1
        assert 'class="site-logo"' in (await guest.get("/sign-in")).text
        icon = re.search(r'rel="icon" href="([^"]+)"', page)[1]
        assert (await guest.get(icon)).headers["Content-Type"] == "image/png"
        assert (await guest.get("/favicon.ico", 303)).headers["Location"] == icon
        manifest = (await guest.get("/manifest.webmanifest")).json()
        assert manifest["name"] == "Sun Club" and "/media/site/" in manifest["icons"][0]["src"]
        broken = await send_form(root, "/admin/look", "/admin/look", {"picture": b"no picture"}, do="save")
        assert broken.status_code == 422 and "This logo can’t be used." in broken.text


async def test_nobody_signs_up_before_the_first_admin_of_a_site_from_setup(tmp_path):
    async with running(tmp_path / "node", "accounts.admin_first=true") as node, Visitor(node) as ada:
        refused = await node.http.post("/v1/users", json={"username": "eve", "password": PASSWORD})
        assert (refused.status_code, refused.json()["code"]) == (403, "sign_up_closed")
        assert "This site is new" in (await ada.get("/sign-up", 403)).text
        link = node.addresses.setup.removeprefix(node.url)
        fields = {"invitation": link.rpartition("/")[2], "setup": "1", "password": PASSWORD}
        assert (await ada.send(link, "/sign-up", username="ada", **fields)).status_code == 303
        await node.settled()
        await node.sign_up("bob")
