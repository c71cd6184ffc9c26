"""Two people write to each other, on a phone and at a desk: live, with a photo, and with what was read."""

from playwright.sync_api import expect

from tests.browser.api_users import speck
from tests.browser.conftest import PHONE


def test_two_people_write_to_each_other(url, people, visit):
    ada, bob = people("ada", "Ada L."), people("bob", "Bob")
    for one, other in ((ada, bob), (bob, ada)):
        one.call("POST", f"/v1/users/{other.id}/follow")
    with visit(PHONE) as phone, visit() as desk:
        mine, his = phone.sign_in(ada), desk.sign_in(bob)
        his.wait_for_selector("html[data-live]", state="attached")
        mine.goto(f"{url}/@{bob.name}")
        mine.click(f"a[href='/messages/to/{bob.name}']")
        mine.wait_for_selector("html[data-ready]", state="attached")
        assert mine.is_visible("text=The people who run this site can read messages.")
        mine.fill("#say", "Dinner at six? <b>")
        mine.click(".say button.button")
        mine.wait_for_selector(".message.own:has-text('Dinner at six? <b>')")
        his.wait_for_selector("[data-place=messages] .asking:text('1')")  # on the feed
        his.click("[data-place=messages]")
        his.click(".talk-entry.unread a")
        his.wait_for_selector(".message:has-text('Dinner at six?')")
        mine.wait_for_selector(".seen:text('Seen')")
        his.wait_for_selector("html[data-ready]", state="attached")
        photo = {"name": "x.jpg", "mimeType": "image/jpeg", "buffer": speck(7)}
        his.set_input_files(".say input[type=file]", photo)
        his.wait_for_selector(".added-photos img")
        his.fill("#say", "Yes!")
        his.press("#say", "Enter")
        mine.wait_for_selector(".message:has-text('Yes!') .sent-photo img")
        his.hover(".message.own")
        his.click(".message.own [data-act=delete]")
        his.click("dialog .danger")
        mine.wait_for_selector(".message .hint:text('This message was deleted.')")
        assert not mine.is_visible(".sent-photo")

        # While the phone is offline, more is written than a page of messages has.
        phone.expected.append("ERR_INTERNET_DISCONNECTED")
        mine.context.set_offline(True)
        path = f"/v1/users/{ada.id}/messages"
        for number in range(45):
            bob.call("POST", path, json={"text": f"Number {number}!"})
        mine.wait_for_load_state("networkidle")  # the stream stays open, and what its events cause fails
        mine.context.set_offline(False)
        mine.wait_for_selector(".message:has-text('Number 44!')")
        mine.wait_for_selector(".message:has-text('Number 3!')")
        numbers = mine.eval_on_selector_all(".message", "all => all.map((one) => Number(one.dataset.number))")
        assert numbers == [*range(1, len(numbers) + 1)]


def test_a_request_appears_in_the_open_list_and_refused_files_make_one_notice(people, visit):
    ada, bob = people("ada"), people("bob")
    with visit(PHONE) as phone:
        page = phone.sign_in(ada, "/messages")
        page.wait_for_selector("html[data-live]", state="attached")
        expect(page.get_by_text("No messages yet")).to_be_visible()
        bob.call("POST", f"/v1/users/{ada.id}/messages", json={"text": "Hello"})
        request = page.get_by_role("link", name="1 request")
        expect(request).to_be_visible()
        expect(page.get_by_text("No messages yet")).to_be_hidden()
        request.click()
        page.click(".talk-entry a")
        page.wait_for_selector("html[data-ready] message-thread", state="attached")
        files = [{"name": f"{number}.txt", "mimeType": "text/plain", "buffer": b"x"} for number in range(10)]
        page.set_input_files(".say input[type=file]", files)
        expect(page.locator(".notice")).to_contain_text("9 other files weren’t added either.")
