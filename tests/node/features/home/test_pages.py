"""The content of pages: posts and users that the viewer may see, and no files from other hosts."""

import gzip
import re
from io import BytesIO
from types import SimpleNamespace

import pytest
from PIL import Image

from node.features.media.detail_views import FactsView
from node.features.posts.photo_details import fact_lines
from tests.node.features.answers import problem
from tests.node.levels import unreached
from tests.node.node_fixture import picture
from tests.node.web.visitors import HTML, Elements, Visitor

SCRIPT = "<script>alert('no')</script>"
ARABIC = "صباح الخير من الجبل"


@pytest.mark.slow
async def test_the_feed_page_shows_the_posts_of_the_api(node):
    ada = await node.sign_up("ada")
    posts = [await ada.post_photo(picture((number, 40, 90)), caption=f"No. {number}") for number in range(12)]
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        page = Elements((await visitor.get("/")).text)
        assert [one["data-post"] for one in page.named("photo-post")] == [p["id"] for p in posts[:1:-1]]
        feed = page.named("photo-feed")[0]
        answer = await visitor.http.get("/v1/feed", params={"cursor": feed["data-cursor"]})
        assert [post["id"] for post in answer.json()["posts"]] == [posts[1]["id"], posts[0]["id"]]
        older = next(a["href"] for a in page.named("a") if "older" in a.get("class", ""))
        assert "No. 0" in (await visitor.get(older)).text


@pytest.mark.slow
async def test_the_order_can_be_chosen_from_two_posts_on(node):
    ada = await node.sign_up("ada")
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        for number in range(2):
            await ada.post_photo(picture((number, 40, 90)))
            assert ('value="ranked"' in (await visitor.get("/")).text) == bool(number)


@pytest.mark.slow
async def test_html_in_user_texts_is_escaped(node):
    ada = await node.sign_up("ada")
    post = await ada.post_photo(caption=SCRIPT, location='"><img src=x>', alt='" onload="x')
    await ada.post_photo(picture((1, 2, 3)), caption=ARABIC)
    await ada.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": SCRIPT})
    await ada.call("PATCH", "/v1/users/me", json={"display_name": "<i>Ada", "bio": SCRIPT})
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        for path in ("/", f"/p/{post['id']}", "/@ada", "/people", "/settings"):
            html = (await visitor.get(path)).text
            page = Elements(html)
            assert "<i>Ada" not in html and "&lt;i&gt;Ada" in html
            for attributes in page.named("script"):
                assert attributes["src"].startswith("/assets/")
            assert not [a for _, a in page.all if any(name.startswith("on") or name == "style" for name in a)]
        html = (await visitor.get("/")).text
        assert f'<p class="caption" dir="auto">{ARABIC}</p>' in html
        assert "&lt;script&gt;alert(&#39;no&#39;)&lt;/script&gt;" in html


async def test_a_mention_of_a_username_that_ends_with_a_dot_is_a_link(node, monkeypatch):
    # the account is from an older version, which allowed such names
    monkeypatch.setattr("node.social.validation.Level", unreached("SITE"))
    await node.sign_up("ada.")
    async with Visitor(node) as stranger:
        assert "(@ada.)" in (await stranger.get("/@ada")).text
        await node.sign_up("ada")
        assert "(@ada)" in (await stranger.get("/@ada")).text


@pytest.mark.slow
async def test_only_public_posts_have_previews_for_other_sites(node):
    ada = await node.sign_up("ada")
    post = await ada.post_photo(picture(size=(1600, 1200)), caption="Blue hour\n#dusk", alt="Hills")
    await ada.call("PATCH", "/v1/users/me", json={"bio": "Walks"})
    async with Visitor(node) as stranger:
        found = graph((await stranger.get(f"/p/{post['id']}")).text)
        assert found["og:description"] == "Blue hour #dusk" and found["og:image:alt"] == "Hills"
        assert found["og:url"] == f"{node.url}/p/{post['id']}"
        assert found["og:image"] == node.url + post["media"][0]["urls"]["large"]["jpeg"]
        image = await node.http.get(found["og:image"])
        size = Image.open(BytesIO(image.content)).size
        assert (found["og:image:width"], found["og:image:height"]) == tuple(map(str, size))
        found = graph((await stranger.get("/@ada")).text)
        assert (found["og:type"], found["og:title"], found["og:description"]) == ("profile", "ada", "Walks")


def graph(html):
    return {one["property"]: one["content"] for one in Elements(html).named("meta") if "property" in one}


@pytest.mark.slow
async def test_authors_and_readers_download_the_same_original_without_private_data(node):
    ada = await node.sign_up("ada")
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    exif = Image.Exif()
    exif[0x010F], exif[0x0110] = "Canon", "Secret R5"
    file = BytesIO()
    Image.new("RGB", (300, 200), "teal").save(file, "jpeg", exif=exif.tobytes())
    post = await ada.post_photo(file.getvalue())
    async with Visitor(node) as author:
        await author.sign_in("ada")
        page = f"/p/{post['id']}"
        assert "ownload" not in details_of((await author.get(page)).text)
        await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"original_download": True})
        details = details_of((await author.get(page)).text)
        cleaned, own = (one["href"] for one in Elements(details).named("a") if "download" in one)
        assert (
            details.index("Download the original")
            < details.index("Your own file")
            < details.index("pass it on")
        )
        assert b"Secret" not in (await author.get(cleaned)).content
        assert (await author.get(own)).content == file.getvalue()


def details_of(html):
    return re.search(r'<div class="details">.*?</div>', html, re.DOTALL)[0]


def test_what_all_photos_of_an_album_have_in_common_is_shown_once():
    def media(*facts):
        return [SimpleNamespace(facts=one) for one in facts]

    one, other = FactsView(camera="Canon", iso=100), FactsView(camera="Canon", iso=400)
    assert fact_lines(media(one)) == [(1, "Canon · ISO 100")]
    assert fact_lines(media(one, other)) == [(0, "Canon"), (1, "ISO 100"), (2, "ISO 400")]
    assert fact_lines(media(one, None, other)) == [(1, "Canon · ISO 100"), (3, "Canon · ISO 400")]
    assert fact_lines(media(one, one)) == [(0, "Canon · ISO 100")]
    assert fact_lines(media(one, FactsView(camera="Leica"))) == [(1, "Canon · ISO 100"), (2, "Leica")]


@pytest.mark.slow
async def test_the_page_of_a_private_account_shows_strangers_only_its_name(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    post = await ada.post_photo(caption="for few")
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    async with Visitor(node) as stranger, Visitor(node) as follower:
        absent = (await stranger.get("/p/1", 404)).text
        assert (await stranger.get(f"/p/{post['id']}", 404)).text.replace(post["id"], "1") == absent
        page = (await stranger.get("/@ada")).text
        assert not graph(page) and "noindex" in page and post["id"] not in page and "tile" not in page
        assert (await stranger.get("/@ada/followers", 403)).text.count("for few") == 0
        await bob.follow(ada)
        await ada.call("POST", f"/v1/follow-requests/{bob.id}/accept")
        await follower.sign_in("bob")
        page = (await follower.get(f"/p/{post['id']}")).text
        # other sites get no preview, even if a follower requests the page
        assert "for few" in page and not graph(page)
        assert post["id"] in (await follower.get("/@ada")).text


async def test_an_unfinished_post_has_a_page_only_for_its_author(node):
    ada = await node.sign_up("ada")
    body = {"content_type": "image/jpeg", "size": 10, "caption": "to come"}
    post = (await ada.call("POST", "/v1/posts", json=body))["post_id"]
    async with Visitor(node) as author, Visitor(node) as stranger:
        await author.sign_in("ada")
        page = (await author.get(f"/p/{post}")).text
        assert "Uploading" in page and not graph(page)
        assert post in (await author.get("/@ada")).text
        await stranger.get(f"/p/{post}", 404)
        assert post not in (await stranger.get("/@ada")).text
        # On the "not found" page, the user is still signed in.
        assert 'href="/settings"' in (await author.get("/@nobody", 404)).text


@pytest.mark.slow
async def test_the_likers_of_a_post_are_shown_only_to_those_who_may_see_the_post(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    post = await ada.post_photo()
    await bob.call("POST", f"/v1/posts/{post['id']}/like")
    async with Visitor(node) as visitor:
        assert f'href="/p/{post["id"]}/likes"' in (await visitor.get(f"/p/{post['id']}")).text
        assert "@bob" in (await visitor.get(f"/p/{post['id']}/likes")).text
        await ada.call("PATCH", "/v1/users/me", json={"private": True})
        await visitor.get(f"/p/{post['id']}/likes", 404)


async def test_every_page_shows_the_number_of_follow_requests(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        assert "1 follow request" not in (await visitor.get("/people")).text
        await bob.follow(ada)
        assert "1 follow request" in (await visitor.get("/people")).text


@pytest.mark.slow
async def test_a_link_with_another_readers_cursor_leads_to_the_first_page(node):
    ada = await node.sign_up("ada")
    post = await ada.post_photo(caption="Dusk")
    for number in range(32):
        await ada.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": f"No. {number}."})
    async with Visitor(node) as visitor:
        page = (await visitor.get(f"/p/{post['id']}")).text
        earlier = next(a["href"] for a in Elements(page).named("a") if "more" in a.get("class", ""))
        await visitor.sign_in("ada")
        for path in (earlier, f"/p/{post['id']}?cursor=nonsense"):
            page = (await visitor.get(path)).text
            assert "Dusk" in page and "No. 31." in page


@pytest.mark.slow
async def test_earlier_comments_can_be_read_without_scripts(node):
    ada = await node.sign_up("ada")
    post = await ada.post_photo()
    for number in range(32):
        await ada.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": f"No. {number}."})
    async with Visitor(node) as visitor:
        page = (await visitor.get(f"/p/{post['id']}")).text
        assert "No. 2." in page and "No. 1." not in page
        earlier = next(a["href"] for a in Elements(page).named("a") if "more" in a.get("class", ""))
        page = (await visitor.get(earlier)).text
        assert "No. 1." in page and "No. 0." in page and "No. 2." not in page


@pytest.mark.slow
async def test_users_can_remove_only_their_own_followers(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        assert 'data-act="remove"' in (await visitor.get("/@ada/followers")).text
        await visitor.sign_in("bob")
        assert 'data-act="remove"' not in (await visitor.get("/@ada/followers")).text


def bars(html):
    """Return the colours of the browser's toolbar, and the theme for which each is declared."""
    metas = Elements(html).named("meta")
    return [(one["content"], one.get("media")) for one in metas if one.get("name") == "theme-color"]


@pytest.mark.slow
async def test_a_blocked_user_cannot_see_the_page_of_the_blocker(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    post = await ada.post_photo()
    await ada.call("POST", f"/v1/users/{bob.id}/block")
    async with Visitor(node) as visitor:
        await visitor.sign_in("bob")
        await visitor.get("/@ada", 404)
        await visitor.get(f"/p/{post['id']}", 404)
        assert "@ada" not in (await visitor.get("/people")).text


async def test_every_response_has_a_content_security_policy(node):
    await node.sign_up("ada")
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        for path in (
            "/",
            "/@ada",
            "/people",
            "/new",
            "/settings",
            "/requests",
            "/blocks",
            "/sign-in",
            "/offline",
        ):
            headers = (await visitor.get(path)).headers
            policy = headers["Content-Security-Policy"]
            assert "default-src 'none'" in policy and "unsafe" not in policy and "data:" not in policy
            assert headers["X-Content-Type-Options"] == "nosniff"
            assert headers["Referrer-Policy"] == "same-origin"
            assert headers["Cache-Control"] == "private, no-cache"
            assert "Cookie" in headers["Vary"] and "Permissions-Policy" in headers


@pytest.mark.slow
async def test_pages_load_nothing_from_other_hosts(node):
    ada = await node.sign_up("ada")
    await ada.post_photo()
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        for path in ("/", "/@ada", "/new", "/settings"):
            page = Elements((await visitor.get(path)).text)
            for tag, attributes in page.all:
                if attributes.get("rel") == "canonical":
                    continue  # declares the page's own URL and loads nothing
                for name in ("src", "href", "action", "srcset"):
                    value = attributes.get(name, "/")
                    assert value[:1] in ("/", "#") and value[:2] != "//", (tag, value)


async def test_assets_are_compressed_and_can_be_cached_forever(node):
    page = await node.http.get("/")
    style = re.search(r'href="(/assets/[0-9a-f]{16}/style\.css)"', page.text)[1]
    answer = await node.http.get(style, headers={"Accept-Encoding": "gzip"})
    assert answer.headers["Content-Encoding"] == "gzip" and "immutable" in answer.headers["Cache-Control"]
    plain = await node.http.get(style, headers={"Accept-Encoding": "identity"})
    assert plain.content == answer.content and "Content-Encoding" not in plain.headers
    problem(await node.http.get(style.replace("style", "styles"), headers=HTML), 404, "not_found")
    # URLs of another version return the current asset, which must not be cached.
    other = await node.http.get(re.sub("[0-9a-f]{16}", "0" * 16, style))
    assert (other.status_code, other.headers["Location"]) == (303, style)
    assert other.headers["Cache-Control"] == "no-store"


async def test_pages_are_compressed_if_the_client_accepts_it(node):
    async with node.http.stream("GET", "/", headers={"Accept-Encoding": "gzip"}) as answer:
        raw = b"".join([chunk async for chunk in answer.aiter_raw()])
    assert answer.headers["Content-Encoding"] == "gzip"
    for other in ("identity", "gzip;q=0", "br, gzip; q=0.0", "xgzip"):
        plain = await node.http.get("/", headers={"Accept-Encoding": other})
        assert gzip.decompress(raw) == plain.content and "Content-Encoding" not in plain.headers


async def test_browsers_get_a_page_for_unknown_addresses(node):
    async with Visitor(node) as visitor:
        for path in ("/nothing", "/@nobody", "/p/12", "/p/x", "/@a%20b", "/@ada/x"):
            assert "Page not found" in (await visitor.get(path, 404)).text, path
    problem(await node.http.get("/nothing", headers={"Accept": "*/*"}), 404, "not_found")


async def test_unknown_addresses_of_the_api_return_a_problem_to_every_client(node):
    problem(await node.http.get("/v1/nothing", headers=HTML), 404, "not_found")
    problem(await node.http.get("/media/nothing", headers=HTML), 404, "not_found")


@pytest.mark.slow
async def test_a_page_shows_the_latest_write_of_its_browser(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    post = await ada.post_photo()
    async with Visitor(node) as visitor:
        await visitor.sign_in("bob")
        for number in range(1, 6):
            path = f"/v1/posts/{post['id']}/comments"
            answer = await bob.ask("POST", path, json={"text": f"No. {number}"})
            visitor.http.cookies.set("heliograph-marks", answer.headers["Heliograph-Token"])
            assert f"No. {number}" in (await visitor.get(f"/p/{post['id']}")).text
        visitor.http.cookies.set("heliograph-marks", "garbage")
        await visitor.get(f"/p/{post['id']}")


@pytest.mark.slow
async def test_the_theme_and_language_settings_are_kept(node):
    async with Visitor(node) as ada:
        await ada.sign_up("ada")
        assert Elements((await ada.get("/settings")).text).named("html") == [{"lang": "en"}]
        answer = await ada.send("/settings", "/preferences", theme="dark", language="de")
        assert answer.status_code == 303
        page = await ada.get("/settings")
        assert Elements(page.text).named("html") == [{"lang": "de", "data-theme": "dark"}]
        assert bars(page.text) == [("#141210", None)]
        assert "Einstellungen" in page.text
        await ada.send("/settings", "/preferences", theme="", language="en")
        assert Elements((await ada.get("/settings")).text).named("html") == [{"lang": "en"}]


async def test_the_default_language_is_the_browsers(node):
    for accepted, language in (("de-AT,en;q=0.5", "de"), ("it, de;q=0.2, en;q=0.9", "en"), ("x;q=z,,", "en")):
        page = await node.http.get("/", headers={"Accept-Language": accepted})
        assert Elements(page.text).named("html")[0]["lang"] == language


@pytest.mark.slow
async def test_the_manifest_and_the_service_worker_are_served(node):
    manifest = (await node.http.get("/manifest.webmanifest")).json()
    for one in manifest["icons"]:
        assert (await node.http.get(one["src"])).headers["Content-Type"] == "image/png"
    worker = await node.http.get("/sw.js")
    assert worker.headers["Cache-Control"] == "no-cache" and "javascript" in worker.headers["Content-Type"]
    for path in re.findall(r'"(/[^"]+)"', worker.text.split("\n")[1]):
        assert (await node.http.get(path)).status_code == 200


async def test_a_trailing_slash_is_removed_by_a_redirect(node):
    await node.sign_up("ada")
    async with Visitor(node) as visitor:
        for path, there in (("/@ada/", "/@ada"), ("/people/?name=a", "/people?name=a")):
            assert (await visitor.get(path, 303)).headers["Location"] == there


async def test_a_page_for_an_unknown_address_has_the_navigation_of_signed_in_users(node):
    async with Visitor(node) as ada:
        await ada.sign_up("ada")
        assert 'href="/@ada"' in (await ada.get("/nothing", 404)).text


@pytest.mark.slow
async def test_users_are_found_by_username_and_display_name(node):
    names = {"ada": "Ada Lovelace", "adam": "", "zoe": "Zoë ADAMS", "bob": "Bob"}
    people = {name: await node.sign_up(name) for name in names}
    for name, shown in names.items():
        await people[name].call("PATCH", "/v1/users/me", json={"display_name": shown})
    await people["ada"].call("PATCH", "/v1/users/me", json={"private": True})

    async def found(words, **query):
        answer = await node.http.get("/v1/users", params={"name": words, **query})
        return [user["username"] for user in answer.json()["users"]], answer.json()["next_cursor"]

    # an exact username comes first, even of a private account
    assert (await found("ada"))[0] == ["ada", "zoe", "adam"]
    assert (await found("@ADAM"))[0] == ["adam", "zoe"]
    assert (await found("lovelace"))[0] == []  # private accounts are found only by their exact username
    for written in ("ZOË", "zoe a", "Zoé"):
        assert (await found(written))[0] == ["zoe"]
    page, cursor = await found("ada", limit=1)
    rest, _ = await found("ada", cursor=cursor, limit=3)
    assert page + rest == ["ada", "zoe", "adam"]
    problem(await node.http.get("/v1/users", params={"cursor": cursor}), 400, "invalid_cursor")
    async with Visitor(node) as visitor:
        html = (await visitor.get("/people?name=bob")).text
        assert 'href="/@bob"' in html and 'href="/@zoe"' not in html and 'value="bob"' in html
        assert "No results." in (await visitor.get("/people?name=%3Cb%3E")).text


@pytest.mark.slow
async def test_visitors_see_the_latest_public_photos(node):
    ada = await node.sign_up("ada")
    post = await ada.post_photo(caption="Dusk")
    for number in range(30):
        await node.sign_up(f"silent{number}")
    async with Visitor(node) as visitor:
        assert f'href="/p/{post["id"]}"' in (await visitor.get("/")).text


async def test_the_lists_of_a_private_account_are_described_as_private(node):
    ada = await node.sign_up("ada")
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    async with Visitor(node) as visitor:
        assert "/@ada/followers" not in (await visitor.get("/@ada")).text
        assert "Private account" in (await visitor.get("/@ada/followers", 403)).text
