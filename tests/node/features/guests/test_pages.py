"""Sharing with people who have no account: links, their passwords, added photos and downloads, all without
scripts."""

import re
import zipfile
from io import BytesIO

import pytest

from node.features.archives import bundle_responses
from tests.node.features.answers import problem
from tests.node.node_fixture import PASSWORD, large_picture, picture, running
from tests.node.web.visitors import Elements, Visitor, csrf_of

PART_BYTES = 8 << 20


async def shared(user, post=None, **wanted):
    """Make a link and return its path."""
    made = await user.call("POST", "/v1/guest-links", json={"post_id": post and post["id"], **wanted})
    return re.search(r"/p/shared/[\w-]+", made["url"])[0]


async def add(visitor, path, *photos, name="Eve <3", headers=None):
    files = [("name", (None, name)), *(("photo", ("x.jpg", data, "image/jpeg")) for data in photos)]
    return await visitor.http.post(f"{path}/photos", files=files, headers=headers)


def unpacked(answer):
    assert answer.status_code == 200, answer.text
    assert int(answer.headers["Content-Length"]) == len(answer.content)
    found = zipfile.ZipFile(BytesIO(answer.content))
    assert found.testzip() is None
    return {name: found.read(name) for name in found.namelist()}


@pytest.mark.slow
async def test_a_guest_sees_a_private_post_and_adds_photos(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    original = picture((9, 9, 200), (1500, 1000))
    post = await ada.post_photo(original, caption="<i>Party", original_download="true")
    path = await shared(ada, post, may_add=True, may_download=True, review=True, days=1)
    async with Visitor(node) as guest, Visitor(node) as author:
        await author.sign_in("ada")
        page = await guest.get(path)
        assert "&lt;i&gt;Party" in page.text and page.headers["X-Robots-Tag"] == "noindex"
        assert page.headers["Referrer-Policy"] == "same-origin" and "/sign-up" not in page.text
        assert '<meta name="robots" content="noindex">' in page.text
        [image] = Elements(page.text).named("img")
        urls = {one.split()[0] for one in image["srcset"].split(",")} | {image["src"]}
        for url in urls:  # also sizes that do not exist yet
            answer = await guest.http.get(url, follow_redirects=True)
            assert answer.status_code == 200 and answer.headers["Content-Type"].startswith("image/")
            assert (await guest.http.get(url.partition("?")[0])).status_code == 404
        sizes = f"/media/{post['id']}/{post['media'][0]['id']}"
        sources = " ".join(one["srcset"] for one in Elements(page.text).named("source"))
        signature = re.search(rf"{sizes}/[\w.]+(\?\S+)", sources)[1]
        await guest.get(f"{sizes}/medium.webp{signature}", 302)
        await guest.get(f"{sizes}/original{signature}", 404)

        photos = [picture((number * 80, 99, 9)) for number in range(2)]
        sent = await add(guest, path, photos[0], b"no photo", photos[1], photos[0])
        assert sent.status_code == 303, sent.text
        page = (await guest.get(sent.headers["Location"].partition("#")[0])).text
        assert "2 photos were added" in page and "1 file is no photo" in page
        assert len(Elements(page).named("img")) == 1  # the author has to accept them
        page = (await author.get(f"/p/{post['id']}")).text
        assert "2 photos by guests" in page and page.count("Eve &lt;3</p>") == 2
        waiting = (await ada.call("GET", f"/v1/posts/{post['id']}/guest-photos"))["photos"]
        assert [one["state"] for one in waiting] == ["waiting", "waiting"]
        actions = [f"/p/{post['id']}/guest-photos/{one['id']}" for one in waiting]
        await author.send(f"/p/{post['id']}", actions[0], do="accept")
        await author.send(f"/p/{post['id']}", actions[1], do="remove")
        page = (await guest.get(path)).text
        assert len(Elements(page).named("img")) == 2 and "1 photo by a guest" in page
        added = Elements(page).named("img")[1]["src"]
        assert (await guest.get(added)).headers["Cache-Control"] == "private, no-store"

        own = unpacked(await ada.ask("GET", f"/v1/posts/{post['id']}/download"))
        assert sorted(own.values()) == sorted([original, photos[0]])
        seen = unpacked(await guest.get(f"{path}/download"))
        assert len(seen) == 2 and all(data.startswith(b"\xff\xd8") for data in seen.values())
        problem(await bob.ask("GET", f"/v1/posts/{post['id']}/download"), 404, "not_found")
        problem(await bob.ask("GET", f"/v1/posts/{post['id']}/guest-photos"), 404, "not_found")

        [link] = (await ada.call("GET", "/v1/guest-links"))["links"]
        assert link["works"] and link["url"].endswith(path)
        await ada.call("DELETE", f"/v1/guest-links/{link['id']}")
        assert "doesn’t work any more" in (await guest.get(path, 410)).text
        assert (await add(guest, path, photos[0])).status_code == 410


async def test_a_password_is_remembered_for_one_link(node):
    ada = await node.sign_up("ada")
    post = await ada.post_photo(caption="Secret party")
    problem(await ada.ask("POST", "/v1/guest-links", json={"password": "short"}), 422, "invalid_field")
    path = await shared(ada, post, password="open sesame", may_download=True)
    other = await shared(ada, post, password="open sesame")
    async with Visitor(node) as guest:
        page = await guest.get(path)
        assert "Secret party" not in page.text and "/media/" not in page.text
        assert (await guest.http.get(f"{path}/download")).status_code == 303
        wrong = await guest.http.post(f"{path}/open", data={"password": "open"})
        assert wrong.status_code == 403 and "This password is wrong." in wrong.text
        opened = await guest.http.post(f"{path}/open", data={"password": "open sesame"})
        assert opened.headers["Location"] == path and "HttpOnly" in opened.headers["Set-Cookie"]
        assert "Secret party" in (await guest.get(path)).text
        assert len(unpacked(await guest.get(f"{path}/download"))) == 1
        assert "Secret party" not in (await guest.get(other)).text
        cookie = opened.headers["Set-Cookie"].partition(";")[0]
        forged = await guest.http.get(other, headers={"Cookie": cookie})
        assert "Secret party" not in forged.text


async def test_attempts_at_a_password_are_limited(tmp_path):
    async with running(tmp_path / "node", "limits.sign_in_count=1", "limits.sign_in_window_s=86400") as node:
        ada = await node.sign_up("ada")
        path = await shared(ada, password="open sesame")
        async with Visitor(node) as guest:
            found = [
                (await guest.http.post(f"{path}/open", data={"password": f"{n}"})).status_code
                for n in range(11)
            ]
            assert found == [403] * 10 + [429]


@pytest.mark.slow
async def test_moderators_see_the_photos_that_guests_added_to_a_reported_post(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    post = await ada.post_photo()
    path = await shared(ada, post, may_add=True, review=True)
    async with Visitor(node) as guest:
        assert (await add(guest, path, picture((1, 200, 1)), name="Mallory")).status_code == 303
    await bob.call("POST", "/v1/reports", json={"kind": "post", "id": post["id"], "category": "spam"})
    await node.settled()
    [case] = (await node.admin.get("/v1/admin/cases")).json()["cases"]
    [item] = (await node.admin.get(f"/v1/admin/cases/{case['id']}")).json()["items"]
    [photo] = item["guest_photos"]
    assert photo["name"] == "Mallory" and (await node.http.get(photo["large_url"])).status_code == 200
    body = {"username": "root", "password": PASSWORD, "role": "moderator"}
    await node.admin.post("/v1/admin/accounts", json=body)
    async with Visitor(node) as moderator:
        await moderator.sign_in("root")
        page, action = f"/admin/queue/{case['id']}", f"/admin/guest-photos/{post['id']}/{photo['id']}"
        assert f'formaction="{action}"' in (await moderator.get(page)).text
        csrf = csrf_of((await moderator.get(page)).text, page)
        gone = await moderator.http.post(action, data={"csrf": csrf, "case": case["id"]})
        assert gone.headers["Location"] == page and "formaction" not in (await moderator.get(page)).text
    path = f"/v1/admin/posts/{post['id']}/guest-photos/{photo['id']}"
    problem(await bob.ask("DELETE", path), 403, "forbidden")
    assert (await node.admin.delete(path)).status_code == 204


@pytest.mark.slow
async def test_a_shared_profile_has_pages_of_its_posts(node, monkeypatch):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    posts = [await ada.post_photo(picture((number, 9, 9)), caption=f"No. {number}") for number in range(2)]
    foreign = await bob.post_photo()
    path = await shared(ada, may_download=True)
    async with Visitor(node) as guest:
        page = (await guest.get(path)).text
        links = [one["href"] for one in Elements(page).named("a") if one.get("class") == "tile"]
        assert links == [f"{path}/{post['id']}" for post in reversed(posts)]
        assert "No. 1" in (await guest.get(links[0])).text
        await guest.get(f"{path}/{foreign['id']}", 404)
        assert len(unpacked(await guest.get(f"{path}/download"))) == 2
        assert (await add(guest, path, picture())).status_code == 410
        assert len(unpacked(await ada.ask("GET", f"/v1/users/{ada.id}/download"))) == 2
        problem(await bob.ask("GET", f"/v1/users/{ada.id}/download"), 403, "forbidden")
        monkeypatch.setattr(bundle_responses, "POSTS_MAX", 1)
        problem(await ada.ask("GET", f"/v1/users/{ada.id}/download"), 409, "conflict")
        assert "year by year" in (await guest.get(f"{path}/download", 409)).text
        await node.admin.post(f"/v1/admin/accounts/{ada.id}/suspend")
        await guest.get(path, 410)
        for wrong in ("x", path.rpartition("/")[2][:-1] + "?", "A" * 44):
            await guest.get(f"/p/shared/{wrong}", 410)


@pytest.mark.slow
async def test_links_work_on_a_site_that_only_members_can_read(node):
    ada = await node.sign_up("ada")
    path = await shared(ada, await ada.post_photo(picture((9, 9, 200), (1500, 1000))))
    await node.admin.post("/v1/admin/site", json={"readers": "members"})
    async with Visitor(node) as guest:
        for source in Elements((await guest.get(path)).text).named("source"):
            for one in source["srcset"].split(","):
                answer = await guest.http.get(one.split()[0], follow_redirects=True)
                assert answer.headers["Content-Type"].startswith("image/")


@pytest.mark.slow
async def test_a_download_continues_from_any_byte(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    data = large_picture(PART_BYTES + 1000)
    post = await ada.post_photo(data, original_download="true")
    path = f"/v1/posts/{post['id']}/download"
    whole = await ada.ask("GET", path)
    assert list(unpacked(whole).values()) == [data]
    size, etag = len(whole.content), whole.headers["ETag"]
    for start in (0, 10, 60, 5000, PART_BYTES, PART_BYTES + 80, size - 30, size - 1):
        headers = {"Range": f"bytes={start}-{min(start + 20_000, size - 1)}", "If-Range": etag}
        part = await ada.ask("GET", path, headers=headers)
        assert (part.status_code, part.content) == (206, whole.content[start : start + 20_001]), start
    [original] = unpacked(await bob.ask("GET", path)).values()  # without private data, here its comments
    assert original != data and original.startswith(b"\xff\xd8") and len(original) < 10_000


@pytest.mark.slow
async def test_members_manage_their_links_without_scripts(node):
    ada = await node.sign_up("ada")
    post = await ada.post_photo()
    async with Visitor(node) as author, Visitor(node) as guest:
        await author.sign_in("ada")
        page = f"/settings/links?post={post['id']}"
        assert page in (await author.get(f"/p/{post['id']}")).text
        fields = {"post": post["id"], "days": "7", "may_add": "on"}
        short = await author.send(page, "/settings/links", **fields, password="x")
        assert short.status_code == 422 and "at least 6 characters" in short.text
        made = await author.send(page, "/settings/links", **fields, password="")
        shown = (await author.get(made.headers["Location"])).text
        assert 'class="qr"' in shown and "Valid until" in shown
        link = re.search(r'value="[^"]*(/p/shared/[^"]+)"', shown)[1]
        assert "Add photos" in (await guest.get(link)).text
        evil = await add(guest, link, picture(), headers={"Sec-Fetch-Site": "cross-site"})
        assert evil.status_code == 403
        revoke = f"{made.headers['Location']}/revoke"
        assert (await author.send("/settings/links", revoke)).status_code == 303
        await guest.get(link, 410)
        await author.get("/settings/links?post=1", 404)


@pytest.mark.slow
@pytest.mark.parametrize("size", [1, 3])
async def test_too_many_and_too_large_photos_are_refused_after_the_first_ones(tmp_path, size):
    async with running(tmp_path / "node", "media.photo_bytes_max=5000") as node:
        ada = await node.sign_up("ada")
        path = await shared(ada, await ada.post_photo(), may_add=True)
        photos = [picture((number * 80, 1, 1)) for number in range(size)]
        async with Visitor(node) as guest:
            sent = await add(guest, path, *photos, large_picture(200_000))
            page = (await guest.get(sent.headers["Location"].partition("#")[0])).text
            assert "One photo is too large" in page and len(Elements(page).named("img")) == 1 + size
