"""Changes after a lost answer, and the limits of what forms keep. `general/test_forms.py` has the rest."""

from contextlib import contextmanager

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import speck
from tests.browser.conftest import PHONE
from tests.browser.menus import unfold
from tests.browser.test_own_posts import save, save_post
from tests.browser.test_trouble import POSTS, UNKNOWN, composing, grid, lose, publish, save_draft, small

pytestmark = [pytest.mark.no_service_worker, pytest.mark.release]
TROUBLES = ["ERR_FAILED", "status of 4"]
TIME = "2099-05-06T10:00"


def kept(page):
    return page.evaluate("Object.keys(localStorage).filter((name) => name.includes('form-'))")


def submit(page):
    page.locator("main form").first.locator("button.button:not([type])").last.click()


@contextmanager
def changed_after_a_lost_answer(page, path):
    """Send the form before and after the block. In between, the page gets no answer to its probes."""
    statuses, held = [], []

    def handle(route):
        if not statuses:
            statuses.append(route.fetch().status)
            route.abort()
        elif len(statuses) == 1:
            held.append(route)
        else:
            route.fallback()

    page.route(f"**{path}", handle)
    submit(page)
    expect(page.get_by_text(UNKNOWN)).to_be_visible()
    yield
    submit(page)
    statuses.append("sent again")
    for route in held:
        route.fallback()
    page.wait_for_url(lambda address: not address.endswith(path))


@pytest.mark.parametrize(
    ("path", "name", "times"),
    [("/albums", "title", ()), ("/events", "title", ("starts_at",)), ("/contests", "theme", ("deadline",))],
)
def test_a_change_after_a_lost_answer_edits_what_was_created(visit, people, path, name, times):
    ada = people("ada")
    with visit() as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(ada, f"{path}/new")
        page.fill(f"#{name}", f"First of {ada.name}")
        for field in times:
            page.fill(f"#{field}", TIME)
        with changed_after_a_lost_answer(page, f"{path}/new"):
            page.fill(f"#{name}", f"Second of {ada.name}")
        listed = page.request.get(browser.url + path).text()
        assert f"Second of {ada.name}" in listed and f"First of {ada.name}" not in listed
        assert kept(page) == []


def test_a_contest_with_another_audience_replaces_the_one_whose_answer_was_lost(visit, people):
    ada = people("ada")
    season = ada.call("POST", "/v1/contests/seasons", json={"title": "Winter"})["id"]
    with visit() as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(ada, "/contests/new")
        page.fill("#theme", f"Snow of {ada.name}")
        page.fill("#deadline", TIME)
        with changed_after_a_lost_answer(page, "/contests/new"):
            page.select_option("#season_id", season)
        contests = ada.call("GET", "/v1/contests")["contests"]
        assert [contest["season_id"] for contest in contests if ada.name in contest["theme"]] == [season]


@pytest.mark.parametrize("first", ["", "first sesame"])
def test_a_link_with_another_password_replaces_the_one_whose_answer_was_lost(visit, people, first):
    ada = people("ada")
    with visit() as browser, visit() as guest:
        browser.expected = guest.expected = TROUBLES
        page = browser.sign_in(ada, "/settings/links")
        page.fill("#password", first)
        with changed_after_a_lost_answer(page, "/settings/links"):
            page.fill("#password", "open sesame")
            assert "sesame" not in page.evaluate("JSON.stringify(localStorage)")
        [link] = ada.call("GET", "/v1/guest-links")["links"]
        door = guest.page()
        door.goto(link["url"])
        door.fill("#password", "open sesame")
        door.press("#password", "Enter")
        expect(door.get_by_role("heading", name=ada.name)).to_be_visible()


def replace(page):
    expect(page.get_by_text("without your latest changes")).to_be_visible()
    submit(page)
    page.get_by_label("Replace").check()
    page.get_by_role("dialog").get_by_role("button", name="Send").click()


@contextmanager
def unanswered_link(page, *ticked):
    for name in ticked:
        page.check(f"[name={name}]")
    page.route(
        "**/settings/links", lambda route: lose(route) if route.request.post_data else route.fallback()
    )
    submit(page)
    expect(page.get_by_text(UNKNOWN)).to_be_visible()
    yield
    page.unroute("**/settings/links")


def links_of(person):
    links = person.call("GET", "/v1/guest-links")["links"]
    return [(link["has_password"], link["may_download"]) for link in links]


@pytest.mark.parametrize("second", ["", "other sesame"])
def test_a_link_with_a_password_is_found_after_a_reload(visit, people, second):
    ada = people("ada")
    with visit() as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(ada, "/settings/links")
        page.fill("#password", "open sesame")
        with unanswered_link(page):
            if second:
                page.reload()
                page.fill("#password", second)
        page.reload()
        if second:
            expect(page.get_by_text("Enter the password again.")).to_be_visible()
            page.fill("#password", second)
            replace(page)
            page.wait_for_url("**/settings/links/*")
        else:
            expect(page.get_by_role("link", name="Open it")).to_be_visible()
        assert links_of(ada) == [(True, False)]


def test_rights_that_are_unticked_after_a_lost_answer_end_although_the_withdrawal_is_lost(visit, people):
    ada = people("ada")
    album = ada.call("POST", "/v1/albums", json={"title": "Walk", "audience": "me"})["id"]
    with visit() as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(ada, f"/settings/links?album={album}")
        with unanswered_link(page, "may_download", "shared_with_guests"):
            for box in page.locator("[name=may_download], [name=shared_with_guests]").all():
                box.uncheck()
        page.route("**/revoke", lose, times=1)
        replace(page)
        expect(page.get_by_text(UNKNOWN)).to_be_visible()
        page.reload()
        replace(page)
        page.wait_for_url("**/settings/links/*")
        assert links_of(ada) == [(False, False)]
        assert not ada.call("GET", f"/v1/albums/{album}")["shared_with_guests"]


def test_a_link_that_has_shared_its_album_with_guests_is_found_after_a_reload(visit, people):
    ada = people("ada")
    album = ada.call("POST", "/v1/albums", json={"title": "Walk", "audience": "me"})["id"]
    with visit() as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(ada, f"/settings/links?album={album}")
        with unanswered_link(page, "shared_with_guests"):
            pass
        page.reload()
        expect(page.get_by_role("link", name="Open it")).to_be_visible()


def test_a_link_that_another_tab_has_shown_is_replaced_only_on_request(visit, people):
    with visit() as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(people("ada"), "/settings/links")
        with unanswered_link(page):
            other = browser.page()
            other.goto(page.url)
            expect(other.get_by_role("link", name="Open it")).to_be_visible()
            page.fill("#password", "open sesame")
        submit(page)
        expect(page.get_by_label("Replace")).to_be_visible()


def test_back_leaves_a_response_whose_form_was_at_a_fragment(visit, people):
    with visit() as browser:
        page = browser.sign_in(people("ada"), "/settings/security#s-codes")
        button = page.locator("form[action$='/codes'] button")
        button.click()
        expect(button).to_have_count(0)
        page.go_back()
        expect(button).to_have_count(1)


def test_a_page_of_buttons_stays_while_offline_and_after_a_lost_answer(visit, people):
    ada = people("ada")
    link = ada.call("POST", "/v1/guest-links", json={})["id"]
    with visit(PHONE) as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(ada, f"/settings/links/{link}")
        page.locator(".question > summary").click()
        browser.context.set_offline(True)
        submit(page)
        expect(page.locator(".notice")).to_have_text("No internet connection.")
        browser.context.set_offline(False)
        page.route("**/revoke", lose, times=1)
        submit(page)
        expect(page.locator(".notice")).to_contain_text(UNKNOWN)
        assert ada.call("GET", "/v1/guest-links")["links"] == []
        submit(page)
        expect(page.get_by_role("alert").filter(has_text="revoked")).to_be_visible()


def test_a_post_for_close_friends_is_found_after_a_reload(visit, people):
    ada, bob = people("ada"), people("bobbin")
    with visit() as browser:
        browser.expected = TROUBLES
        page = composing(browser, ada, small(1))
        page.on("dialog", lambda dialog: dialog.accept())
        page.select_option("#audience", "close_friends")
        tag(page, bob)
        page.route(POSTS, lose)
        publish(page)
        expect(page.get_by_text(UNKNOWN)).to_be_visible()
        page.reload()
        expect(page.locator("#audience")).to_have_value("close_friends")
        page.unroute(POSTS)
        expect(page.get_by_text("What you sent has arrived.")).to_be_visible()
        expect(page.locator("#caption")).to_have_value("")
        [post] = grid(ada)
        assert post["audience"] == "close_friends" and len(tags_of(ada, post)) == 1


def tag(page, person):
    page.get_by_role("button", name="Tag people").click()
    page.fill("#tag-name", person.name)
    page.get_by_role("option", name=f"@{person.name}").click()
    save(page)


def tags_of(author, post):
    return author.call("GET", f"/v1/posts/{post['id']}/people")["people"]


def test_a_tag_follows_a_crop_and_both_return_with_their_file(visit, people, url):
    ada, bob, cem = people("ada"), people("bobbin"), people("cembalo")
    with visit() as browser:
        page = composing(browser, ada, small(2))
        page.on("dialog", lambda dialog: dialog.accept())
        tag(page, bob)  # in the centre
        page.get_by_role("button", name="Crop and rotate").click()
        for _ in range(2):
            page.get_by_role("button", name="Lower right corner").press("Shift+ArrowLeft")
        save(page)
        page.get_by_text("Date, photo details and license").click()
        page.fill("#publish_at", TIME)
        page.reload()
        page.set_input_files("#files", [small(2)])
        save_draft(page)
        page.wait_for_url(f"{url}/drafts")
        [draft] = ada.call("GET", "/v1/drafts")["posts"]
        assert draft["publish_at"] is None
        assert ada.call("GET", f"/v1/media/{draft['media'][0]['id']}")["edit"]["crop"]["width"] == 0.8
        assert [(abs(one["x"] - 50 / 0.8) < 1, one["y"]) for one in tags_of(ada, draft)] == [(True, 50)]

        page.goto(f"{url}/p/{draft['id']}/edit")
        tag(page, cem)
        save_post(page)
        assert {one["user"]["id"] for one in tags_of(ada, draft)} == {bob.id, cem.id}


def test_a_message_keeps_what_is_typed_while_it_is_sent_and_arrives_once(visit, people):
    ada, bob = people("ada"), people("bob")
    talk = ada.call("POST", f"/v1/users/{bob.id}/messages", json={"text": "Hello"})["conversation_id"]
    path, held = f"/v1/conversations/{talk}/messages", []
    with visit() as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(ada, f"/messages/{talk}")
        page.set_input_files('.say [type="file"]', [small(3)])
        page.fill("#say", "Look")
        page.route("**/v1/uploads/*", lambda route: held.append(route))
        with page.expect_request("**/v1/uploads/*"):
            page.get_by_role("button", name="Send").click()
        page.locator("#say").press_sequentially(" and moer")
        held[0].continue_()
        expect(page.locator("#say")).to_have_value("and moer")

        page.route(f"**{path}", lose)
        page.get_by_role("button", name="Send").click()
        expect(page.get_by_text(UNKNOWN)).to_be_visible()
        page.fill("#say", "and more")
        page.unroute(f"**{path}")
        page.get_by_role("button", name="Send").click()
        expect(page.locator("#say")).to_have_value("")
        assert [one["text"] for one in bob.call("GET", path)["messages"]] == ["and more", "Look", "Hello"]


def test_nothing_returns_without_its_audience(visit, people):
    ada = people("ada")
    season = ada.call("POST", "/v1/contests/seasons", json={"title": "Winter"})["id"]
    with visit() as browser:
        page = browser.sign_in(ada, "/contests/new")
        page.fill("#theme", "Only for the season")
        page.select_option("#season_id", season)
        ada.call("DELETE", f"/v1/contests/seasons/{season}")
        page.reload()
        expect(page.get_by_text("so it was not restored")).to_be_visible()
        expect(page.locator("#theme")).to_have_value("")


def test_a_link_is_not_made_without_the_password_that_was_typed(visit, people):
    with visit() as browser:
        page = browser.sign_in(people("ada"), "/settings/links")
        page.get_by_label("download").check()
        page.fill("#password", "open sesame")
        page.reload()
        expect(page.get_by_text("Enter the password again.")).to_be_visible()
        assert not page.locator("#password").evaluate("field => field.checkValidity()")


def test_entries_outlast_being_offline_and_a_refusal_but_not_signing_out(visit, people, url):
    ada = people("ada")
    with visit(PHONE) as browser:
        browser.expected = [*TROUBLES, "ERR_INTERNET_DISCONNECTED"]
        page = browser.sign_in(ada, "/messages/new")
        page.fill("#group-name", "Outing")
        page.fill("#group-people", "nobody.at.all")
        browser.context.set_offline(True)
        page.locator("#group-name").press("Enter")
        expect(page.get_by_text("No internet connection.")).to_be_visible()
        browser.context.set_offline(False)
        page.locator("#group-name").press("Enter")
        expect(page.get_by_role("alert").filter(has_text="nobody.at.all")).to_be_visible()
        page.reload()
        expect(page.locator("#group-name")).to_have_value("Outing")
        page.fill("#group-name", "Outing in May")

        other = browser.page()
        other.goto(f"{url}/settings")
        with browser.ending_session():
            other.get_by_role("button", name="Sign out").click()
            other.wait_for_url(f"{url}/")
            page.goto(f"{url}/sign-in")
        assert kept(page) == []


def test_a_second_tab_does_not_send_the_same_album_again(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        page = browser.sign_in(ada, "/albums/new")
        page.fill("#title", "Once")
        other = browser.page()
        other.goto(f"{url}/albums/new")
        expect(other.locator("#title")).to_have_value("Once")
        submit(page)
        expect(other.get_by_text("What you sent has arrived.")).to_be_visible()
        expect(other.locator("#title")).to_have_value("")


def test_a_dialog_keeps_its_text_through_a_reload_and_entries_can_be_discarded(visit, people, url):
    ada = people("ada")
    post = ada.post(speck(4))
    ada.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Short"})
    with visit() as browser:
        page = browser.sign_in(ada, f"/p/{post['id']}")
        edit = page.locator(".comment").get_by_role("button", name="Edit")
        edit.click()
        page.fill("#new-text", "Much longer")
        page.wait_for_function("Object.keys(localStorage).some((name) => name.includes('form-'))")
        page.reload()
        edit.click()
        expect(page.locator("#new-text")).to_have_value("Much longer")

        page.goto(f"{url}/settings")
        unfold(page, "Appearance")
        page.get_by_label("Dark").check()
        page.reload()
        page.get_by_role("button", name="Discard").click()
        expect(page.locator(".form-note")).to_have_count(0)
        expect(page.get_by_label("Dark")).not_to_be_checked()


def test_two_tabs_send_different_things(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        # The second tab signs in again. That ends requests of the first one, which then renews its token.
        browser.expected = ["401", "403"]
        pages = [composing(browser, ada, small(number), caption="") for number in (5, 6)]
        for page in pages:
            publish(page)
            page.wait_for_url(f"{url}/")
        post, _ = grid(ada)
        for page in pages:
            page.goto(f"{url}/p/{post['id']}")
        for page, text in zip(pages, ("First", "Second"), strict=True):
            page.fill("#say", text)
            page.get_by_role("button", name="Send").click()
            expect(page.locator(".comment:not(.sending)", has_text=text)).to_be_visible()
        assert len(ada.call("GET", f"/v1/posts/{post['id']}/comments")["comments"]) == 2


@pytest.mark.parametrize(
    ("answer", "titles"), [("Send as a new one", ["Public", "Private"]), ("Replace", ["Public"])]
)
def test_later_entries_replace_what_has_arrived_only_on_request(visit, people, answer, titles):
    ada = people("ada")
    with visit() as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(ada, "/albums/new")
        page.fill("#title", "Private")
        page.route(
            "**/albums/new", lambda route: lose(route) if route.request.method == "POST" else route.fallback()
        )
        submit(page)
        expect(page.get_by_text(UNKNOWN)).to_be_visible()
        page.fill("#title", "Public")
        page.unroute("**/albums/new")
        page.reload()
        expect(page.get_by_text("without your latest changes")).to_be_visible()
        submit(page)
        expect(page.get_by_role("dialog")).to_contain_text("Private")
        page.get_by_label(answer).check()
        page.get_by_role("dialog").get_by_role("button", name="Send").click()
        page.wait_for_url(lambda address: not address.endswith("/new"))
        assert [album["title"] for album in ada.call("GET", f"/v1/users/{ada.id}/albums")["albums"]] == titles


def test_a_comment_that_was_typed_after_an_unanswered_one_stays_apart(visit, people):
    ada = people("ada")
    path, held = f"/v1/posts/{(post := ada.post(speck(8)))['id']}/comments", []
    with visit() as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(ada, f"/p/{post['id']}")
        page.route(f"**{path}", lambda route: held.append(route), times=1)
        page.fill("#say", "First")
        with page.expect_request(f"**{path}"):
            page.get_by_role("button", name="Send").click()
        page.fill("#say", "Second")
        lose(held[0])
        expect(page.get_by_role("alert")).to_contain_text("arrived")
        page.get_by_role("button", name="Send").click()
        expect(page.locator(".comment:not(.sending)")).to_have_count(2)
        assert {one["text"] for one in ada.call("GET", path)["comments"]} == {"First", "Second"}


def test_abandoned_changes_do_not_undo_later_ones(visit, people, url):
    ada = people("ada")
    album = ada.call("POST", "/v1/albums", json={"title": "Walk", "audience": "followers"})["id"]
    with visit() as browser:
        page = browser.sign_in(ada, f"/albums/{album}/edit")
        page.select_option("#audience", "everyone")
        page.fill("#text", "Abandoned")
        page.goto(f"{url}/albums")
        ada.call("PATCH", f"/v1/albums/{album}", json={"audience": "me", "text": "Later"})
        page.goto(f"{url}/albums/{album}/edit")
        expect(page.locator("#text")).to_have_value("Later")
        page.get_by_role("button", name="Bring it back").click()
        expect(page.locator("#text")).to_have_value("Abandoned")
        expect(page.locator("#audience")).to_have_value("me")


def test_an_abandoned_audience_returns_only_on_request(visit, people, url):
    ada = people("ada")
    album = ada.call("POST", "/v1/albums", json={"title": "Walk", "audience": "followers"})["id"]
    with visit() as browser:
        page = browser.sign_in(ada, f"/albums/{album}/edit")
        page.select_option("#audience", "everyone")
        page.goto(f"{url}/albums")
        page.goto(f"{url}/albums/{album}/edit")
        expect(page.get_by_role("button", name="Bring it back")).to_be_visible()
        expect(page.locator("#audience")).to_have_value("followers")


def test_a_correction_of_something_deleted_is_sent_as_new(visit, people):
    ada = people("ada")
    path = f"/v1/posts/{(post := ada.post(speck(9)))['id']}/comments"
    with visit() as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(ada, f"/p/{post['id']}")
        page.route(f"**{path}", lose)
        page.fill("#say", "Tpyo")
        page.get_by_role("button", name="Send").click()
        expect(page.get_by_text(UNKNOWN)).to_be_visible()
        page.fill("#say", "Typo")
        page.unroute(f"**{path}")
        expect(page.get_by_text("without your latest changes")).to_be_visible()
        ada.call("DELETE", f"/v1/comments/{ada.call('GET', path)['comments'][0]['id']}")
        page.get_by_role("button", name="Send").click()
        page.get_by_label("Replace").check()
        page.get_by_role("dialog").get_by_role("button", name="Send").click()
        expect(page.locator(".comment:not(.sending)", has_text="Typo")).to_be_visible()
        assert [one["text"] for one in ada.call("GET", path)["comments"]] == ["Typo"]
