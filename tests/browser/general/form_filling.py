"""Fills any form with other values than its defaults, and checks that troubles lose and double nothing."""

import re
from html import unescape
from typing import NamedTuple

from playwright.sync_api import expect

from tests.browser.api_users import speck

MARK = "zqmark"
SECRET = "a secret sentence"
PHOTO = {"name": "chosen.jpg", "mimeType": "image/jpeg", "buffer": speck(7)}
UNKNOWN = "It isn’t known yet whether this has arrived."
ENTRIES = ':is(input, select, textarea)[name]:not([type="hidden"])'
_FORM = re.compile(r'<form\b([^>]*\bmethod="(?:post|dialog)"[^>]*)>(.*?)</form>', re.DOTALL)
_FIELD = re.compile(r'<(?:input|select|textarea)\b(?![^>]*type="hidden")[^>]*\bname="([^"]+)"')
# By the name of a field, or else its type.
TEXTS = {
    "date": "2031-05-06", "datetime-local": "2031-05-06T10:00", "ends_at": "2031-05-06T12:00",
    "closes_at": "2031-05-05T10:00", "opens_at": "2031-05-01T10:00", "url": f"https://example.org/{MARK}",
    "website": f"https://example.org/{MARK}", "email": f"{MARK}@example.org", "color": "#336699",
    "password": SECRET, "topic": "", "types": "",
}  # fmt: skip
FILL = """(form, [entries, texts, mark, person]) => {
    for (const details of document.querySelectorAll("details:not(.menu)")) details.open = true;
    const groups = new Set();
    for (const field of form.querySelectorAll(entries)) {
        if (field.disabled || field.type === "file") continue;
        if (field.type === "checkbox") field.checked = field.required || !field.checked;
        else if (field.type === "radio") {
            if (field.defaultChecked || groups.has(field.name)) continue;
            field.checked = Boolean(groups.add(field.name));
        } else if (field.options) field.selectedIndex = (field.selectedIndex + 1) % field.length;
        else if (field.closest("people-picker")) field.value = person;
        else if (field.type === "number") field[field.value && field.value === field.max ? "stepDown" : "stepUp"]();
        else field.value = texts[field.name] ?? texts[field.type] ?? mark;
        field.dispatchEvent(new Event("input", { bubbles: true }));
    }
}"""
READ = """(form, entries) => [...form.querySelectorAll(entries)]
    .filter((field) => !field.matches('[type=file], [type=password], [name=password], [name=code]'))
    .map((field) => [field.name, "radio checkbox".includes(field.type) ? field.checked : field.value])"""


class Form(NamedTuple):
    selector: str
    kind: str  # the same for the forms of other things
    is_unkept: bool


def forms_in(html):
    """Yield the forms of a page into which people can enter something."""
    for attributes, content in _FORM.findall(html):
        if names := _FIELD.findall(content):
            action = unescape(match[1]) if (match := re.search(r'action="([^"]*)"', attributes)) else ""
            selector = f'form[action="{action}"]' if action else "form:not([action])"
            kind = re.sub(r"\d+", "0", f"{action} {names[0]}")
            yield Form(f'{selector}:has([name="{names[0]}"])', kind, "data-unkept" in attributes)


class Trial:
    """One form at `url`. `person` is typed into its fields for people."""

    def __init__(self, browser, url, form, person):
        self.browser, self.url, self.selector, self.person = browser, url, form.selector, person
        self.page = browser.page()
        self.page.on("dialog", lambda dialog: dialog.accept())
        self.page.goto(url)
        self.page.wait_for_load_state("networkidle")
        self.defaults = self.read()
        self.form.evaluate(FILL, [ENTRIES, TEXTS, MARK, person])
        self.values = self.read()
        assert self.values != self.defaults or not self.values

    @property
    def form(self):
        return self.page.locator(self.selector).first

    def read(self):
        return self.form.evaluate(READ, ENTRIES)

    def expect_values(self, page=None):
        arguments = [self.selector, ENTRIES, self.values]
        is_same = f"""([selector, entries, values]) => document.querySelector(selector)
            && JSON.stringify(({READ})(document.querySelector(selector), entries)) === JSON.stringify(values)"""
        try:
            (page or self.page).wait_for_function(is_same, arg=arguments)
        finally:
            assert page or self.read() == self.values

    def choose_again(self):
        """Enter what cannot be kept. Returns whether the form has a file."""
        for field in self.form.locator('[type="password"], [name="password"]').all():
            field.evaluate("(field, text) => field.value = text", SECRET)
        chooser = self.form.locator(".upload-input")
        if chooser.count() and not self.form.locator(".piece, [data-file]").count():
            chooser.set_input_files(PHOTO)
            self.form.locator(".piece, [data-file]").first.wait_for()
            self.page.wait_for_load_state("networkidle")
            return True
        return False

    def send(self):
        self.form.evaluate("""(form) => {
            const invalid = form.querySelector(":invalid");
            if (invalid) throw new Error(`${invalid.name}: ${invalid.validationMessage}`);
            form.requestSubmit(form.querySelector("button:not([type], .link, .quiet, :disabled)"));
        }""")

    def reload(self):
        has_file = self.choose_again()
        self.page.reload()
        self.expect_values()
        if has_file:
            expect(self.page.locator(".form-note")).to_contain_text(PHOTO["name"])
        assert SECRET not in self.page.evaluate("JSON.stringify([localStorage, sessionStorage])")

    def open_another_tab(self):
        tab = self.browser.page()
        tab.goto(self.url)
        self.expect_values(tab)
        tab.close()

    def let_the_sign_in_expire(self, account):
        self.choose_again()
        self.browser.context.clear_cookies()
        self.send()
        door = self.page.locator('form[action$="/sign-in"] #password')
        door.or_(self.page.get_by_text("Your session has expired.")).first.wait_for()
        if not door.count():  # The page stays, because it has files.
            self.page.reload()
        self.page.fill("#username", account.name)
        door.fill(account.password)
        door.press("Enter")
        self.page.wait_for_url(self.url)
        self.expect_values()

    def lose_the_answer(self):
        """Send the form, and again after a reload. The pages must show it as often as after the first time."""
        answers, context = [], self.browser.context

        def lose(route):
            request = route.request
            if request.method not in ("POST", "PATCH") or re.search(
                "/v1/(media|uploads)|/read$", request.url
            ):
                return route.fallback()
            answers.append(route.fetch())
            return route.abort()

        def marks():
            paths = ("/drafts", f"/@{self.account.name}", "/albums", "/events", "/contests", "/groups")
            addresses = (self.url, *(self.browser.url + path for path in paths))
            return [context.request.get(address).text().count(MARK) for address in addresses]

        self.choose_again()
        self.page.route("**/*", lose)
        self.send()
        expect(self.page.get_by_text(UNKNOWN)).to_be_visible()
        self.expect_values()
        self.status, once = answers[0].status, marks()
        self.page.reload()
        if not self.form.count():  # The form has done what it is for.
            return
        self.page.wait_for_load_state("networkidle")
        is_saved = self.status < 300 and not self.page.get_by_text(UNKNOWN).count()
        if not is_saved:
            self.expect_values()
        self.page.unroute("**/*", lose)
        if self.read() == self.values:
            self.choose_again()
        if self.read() == self.values and self.form.evaluate("form => form.checkValidity()"):
            with self.page.expect_response(lambda answer: answer.request.method in ("POST", "PATCH")):
                self.send()
            self.page.wait_for_load_state("networkidle")
        assert marks() == once

    def run(self, account):
        self.account = account
        self.reload()
        self.open_another_tab()
        self.let_the_sign_in_expire(account)
        self.lose_the_answer()
