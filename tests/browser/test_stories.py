"""Stories in the browser: posting from a phone, the row above the feed, the player, and who has seen it."""

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import photographs, speck
from tests.browser.conftest import PHONE
from tests.browser.layout.test_in_sight import require_in_sight
from tests.browser.test_journeys import jpeg
from tests.browser.test_own_posts import take

pytestmark = pytest.mark.no_service_worker


def test_a_story_is_posted_and_seen_on_phones(visit, people, url):
    ada, bob = people("ada", "Ada Lovelace"), people("bob")
    bob.follow(ada)
    ada.post(photographs()[1], caption="An ordinary photo")
    with visit(PHONE) as phone:
        page = phone.sign_in(ada, f"/@{ada.name}")
        page.get_by_role("link", name="New story").click()
        for number, caption in enumerate(("First", "Second")):
            page.goto(f"{url}/stories/new")
            page.set_input_files("#files", [jpeg(number)])
            page.fill("#caption", caption)
            page.get_by_label("Alt text").fill(f"Hills {number}")
            take(page, "story-new")
            page.get_by_role("button", name="Post", exact=True).click()
            page.wait_for_url(f"{url}/", timeout=60_000)
        expect(page.get_by_role("link", name="Your story")).to_have_count(1)
    with visit(PHONE, java_script_enabled=False) as plain:
        page = plain.sign_in(bob)
        page.get_by_role("link", name="Ada Lovelace new").click()
        expect(page.get_by_alt_text("Hills 1")).to_be_visible()
        take(page, "story-plain")
    with visit(PHONE, reduced_motion="no-preference") as phone:
        page = phone.sign_in(bob)
        take(page, "story-feed")
        ring = page.locator("photo-post .avatar").first
        expect(ring).not_to_have_css("box-shadow", "none")
        page.get_by_role("link", name="Ada Lovelace new").click()
        expect(page.get_by_text("Story 1 of 2")).to_be_attached()  # the player has begun
        page.keyboard.press(" ")
        take(page, "story-player")
        page.get_by_role("button", name="🔥").click()
        expect(page.get_by_text("Sent.")).to_be_visible()
        page.get_by_role("textbox", name="Reply to Ada Lovelace").fill("Where is that?")
        page.get_by_role("button", name="Send", exact=True).click()
        expect(page.get_by_role("textbox", name="Reply to Ada Lovelace")).to_have_value("")
        page.keyboard.press("ArrowRight")
        expect(page.get_by_alt_text("Hills 1")).to_be_visible()
        page.keyboard.press("ArrowLeft")
        expect(page.get_by_alt_text("Hills 0")).to_be_visible()
        page.keyboard.press(" ")
        page.touchscreen.tap(330, 300)
        expect(page.get_by_alt_text("Hills 1")).to_be_visible()
        page.wait_for_url(f"{url}/", timeout=60_000)  # by itself, after some seconds
        expect(page.get_by_role("link", name="Ada Lovelace", exact=True).first).to_be_visible()
    with visit(PHONE) as phone:
        page = phone.sign_in(ada)
        page.get_by_role("link", name="Your story").click()
        expect(page.locator("story-player.playing")).to_be_visible()  # before that, all stories are a list
        take(page, "story-own")
        page.get_by_role("button", name="Keep on profile").click()
        page.get_by_label("Title").fill("Hills")
        page.get_by_role("dialog").get_by_role("button", name="Save").click()
        require_in_sight(page.get_by_text("Saved."))
        page.get_by_role("link", name="Seen by 1 person").first.click()
        expect(page.get_by_text("🔥")).to_be_visible()
        take(page, "story-viewers")
        page.goto(f"{url}/@{ada.name}")
        take(page, "story-profile")
        page.get_by_role("link", name="Hills", exact=True).click()
        expect(page.get_by_alt_text("Hills 0")).to_be_visible()


def test_a_highlight_waits_while_its_author_is_asked(visit, people, url):
    ada = people("ada")
    media = ada.album_of([speck(number) for number in range(3)])["media"]
    stories = [ada.call("POST", "/v1/stories", json={"media_id": medium["id"]})["id"] for medium in media]
    ada.call("POST", "/v1/highlights", json={"title": "Hills", "story_ids": stories})
    with visit(PHONE, reduced_motion="no-preference") as phone:
        page = phone.sign_in(ada, f"/@{ada.name}")
        page.get_by_role("link", name="Hills", exact=True).click()
        expect(page.locator("story-player.playing")).to_be_visible()
        page.get_by_role("button", name="Remove from highlight").first.click()
        page.get_by_role("dialog").get_by_role("button", name="Remove from highlight").click()
        expect(page.locator("story-player.playing .slide")).to_have_count(2)
        page.get_by_role("button", name="Delete highlight").click()
        expect(page.get_by_role("dialog")).to_contain_text("Delete the highlight “Hills”?")
        expect(page.locator(".bars .running")).to_have_css("animation-play-state", "paused")
        page.get_by_role("dialog").get_by_role("button", name="Delete highlight").click()
        page.wait_for_url(f"{url}/@{ada.name}")
        expect(page.get_by_role("link", name="Hills", exact=True)).to_have_count(0)


def test_stories_are_kept_in_one_highlight_which_is_renamed(visit, people, url):
    ada = people("ada")
    media = ada.album_of([speck(number) for number in range(4)])["media"]
    stories = [ada.call("POST", "/v1/stories", json={"media_id": medium["id"]})["id"] for medium in media]

    def highlights():
        return ada.call("GET", f"/v1/users/{ada.id}/highlights")["highlights"]

    with visit(PHONE) as phone:
        page = phone.sign_in(ada, f"/@{ada.name}/stories#story-{stories[0]}")
        dialog = page.get_by_role("dialog")
        for title in ("Hills", None, "hills"):  # None: the one that was used last
            page.get_by_role("button", name="Keep on profile").click()
            if title:
                dialog.get_by_label("Highlights").select_option(label="New highlight")
                dialog.get_by_label("Title").fill(title)
            dialog.get_by_role("button", name="Save").click()
            expect(dialog).to_have_count(0)
            page.keyboard.press("ArrowRight")
        [highlight] = highlights()
        assert (highlight["title"], highlight["story_ids"]) == ("Hills", stories[:3])

        body = {"title": "Hills", "story_ids": stories[:3], "cover_id": stories[1]}
        ada.call("PUT", f"/v1/highlights/{highlight['id']}", json=body)
        page.goto(f"{url}/@{ada.name}/highlights/{highlight['id']}")
        ada.call("PUT", f"/v1/highlights/{highlight['id']}", json={**body, "story_ids": stories})
        cover = highlights()[0]["cover_url"].partition("?")[0]
        page.get_by_role("button", name="Rename").click()
        expect(dialog.get_by_label("Title")).to_have_value("Hills")
        dialog.get_by_label("Title").fill("Peaks")
        dialog.get_by_role("button", name="Save").click()
        expect(page.get_by_role("link", name="Peaks", exact=True)).to_be_visible()
        [renamed] = highlights()
        assert renamed["story_ids"] == stories and renamed["cover_url"].startswith(cover)
