"""Fills any form with other values than its defaults, and checks that troubles lose and double nothing."""

import re
from contextlib import suppress
from html import unescape
from typing import NamedTuple

from playwright.sync_api import TimeoutError as PlaywrightTimeoutError
from playwright.sync_api import expect

from tests.browser.api_users import speck

MARK = "zqmark"
SECRET = "a secret sentence"
PHOTO = {"name": "chosen.jpg", "mimeType": "image/jpeg", "buffer": speck(7)}
UNKNOWN = "It isn’t known yet whether this has arrived."
ENTRIES = ':is(input, select, textarea)[name]:not([type="hidden"], [hidden])'
_FORM = re.compile(r'<form\b([^>]*\bmethod="(?:post|dialog)"[^>]*)>(.*?)</form>', re.DOTALL)
_FIELD = re.compile(r'<(?:input|select|textarea)\b(?![^>]*hidden)[^>]*\bname="([^"]+)"')
# By the name of a field, or else its type.
TEXTS = {
    "date": "2031-05-06", "datetime-local": "2031-05-06T10:00", "ends_at": "2031-05-06T12:00",
    "time": "05:30",
    "closes_at": "2031-05-05T10:00", "opens_at": "2031-05-01T10:00", "url": f"https://example.org/{MARK}",
    "website": f"https://example.org/{MARK}", "email": f"{MARK}@example.org", "color": "#336699",
    "password": SECRET, "code": SECRET[:8], "aisles": "2", "topic": "", "types": "",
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
        else if (field.type === "number") field.stepUp(field.value && field.value === field.max ? -1 : 1);
        else field.value = texts[field.name] ?? texts[field.type] ?? mark;
        field.dispatchEvent(new Event("input", { bubbles: true }));
    }
}"""
READ = """(form, entries) => Object.fromEntries([...form.querySelectorAll(entries)]
    .filter((field) => !field.matches("[type=file], [type=password], [name=password], [name=code]"))
    .map((field) => ["radio", "checkbox"].includes(field.type)
        ? [`${field.name}=${field.value}`, field.checked]
        : [field.name, (field.closest("people-picker:defined") ?? field).value]))"""
HAS_VALUES = f"""([selector, entries, values]) => {{
    const form = document.querySelector(selector);
    const present = form && ({READ})(form, entries);
    return form && Object.entries(values).every(([name, value]) => present[name] === value);
}}"""
# It checks and sends in one step, because the page empties the form when it finds that it has arrived.
SEND = f"""(expected) => {{
    if (!({HAS_VALUES})(expected)) return false;
    const form = document.querySelector(expected[0]);
    const invalid = form.querySelector(":invalid:not(fieldset)");
    if (invalid) throw new Error(`${{invalid.name}}: ${{invalid.validationMessage}}`);
    form.requestSubmit(form.querySelector("button:not([type], .link, .quiet, :disabled)"));
    return true;
}}"""
UNRELATED = re.compile("/v1/(media|uploads)|/(read|seen|views?)$")  # writes that do not send a form
CHOOSER = "photo-uploader:not([data-to]) .upload-input, [type=file][required]:not(.upload-input)"


class Form(NamedTuple):
    selector: str
    kind: str  # the same for the forms of other things
    is_unkept: bool


def forms_in(html):
    """Yield the forms of a page into which people can enter something. Files alone are sent when chosen."""
    for attributes, content in _FORM.findall(re.sub("(?s)<noscript>.*?</noscript>", "", html)):
        if names := [name for name in _FIELD.findall(content) if not re.match("photo$|alt_", name)]:
            action = unescape(match[1]) if (match := re.search(r'action="([^"]*)"', attributes)) else ""
            selector = f'form[action="{action}"]' if action else "form:not([action])"
            kind = re.sub(r"\d+|(?<=@)\w+|(?<=/to/)\w+|(?<=/texts/)\S+|\?\S*", "", f"{action} {names[0]}")
            yield Form(f'{selector}:has([name="{names[0]}"])', kind, "data-unkept" in attributes)


class Trial:
    """One form at `url`, filled by the signed-in `account`. `person` is typed into its fields for people."""

    def __init__(self, browser, url, form, account, person):
        self.browser, self.url, self.selector, self.account = browser, url, form.selector, account
        self.page = browser.page()
        self.page.on("dialog", lambda dialog: dialog.accept())
        self.page.goto(url)
        self.page.wait_for_load_state("networkidle")
        assert self.page.evaluate("Object.keys(localStorage).filter((name) => name.includes('form-'))") == []
        defaults = self.form.evaluate(READ, ENTRIES)
        self.form.evaluate(FILL, [ENTRIES, TEXTS, MARK, person])
        self.values = self.form.evaluate(READ, ENTRIES)
        assert self.values != defaults or not self.values
        self.expected = [self.selector, ENTRIES, self.values]

    @property
    def form(self):
        return self.page.locator(self.selector).first

    def expect_values(self):
        with suppress(PlaywrightTimeoutError):
            self.page.wait_for_function(HAS_VALUES, arg=self.expected)
        assert self.values.items() <= self.form.evaluate(READ, ENTRIES).items()

    def choose_again(self):
        """Enter what cannot be kept. Returns whether the form has a file."""
        self.form.evaluate(FILL, ["[type=password], [name=password], [name=code]", TEXTS, "", ""])
        chooser = self.form.locator(CHOOSER)
        if chooser.count() and not self.form.get_by_role("button", name=f"Remove: {PHOTO['name']}").count():
            chooser.set_input_files(PHOTO)
            self.page.wait_for_load_state("networkidle")
        return chooser.count() > 0

    def reload(self):
        has_file = self.choose_again()
        assert SECRET[:8] not in self.page.evaluate("JSON.stringify([localStorage, sessionStorage])")
        self.page.reload()
        self.expect_values()
        if has_file:
            expect(self.page.locator(".form-note")).to_contain_text(PHOTO["name"])

    def open_another_tab(self):
        tab = self.browser.page()
        tab.goto(self.url)
        tab.wait_for_function(HAS_VALUES, arg=self.expected)
        tab.close()

    def let_the_sign_in_expire(self):
        self.choose_again()
        self.browser.context.clear_cookies()
        assert self.page.evaluate(SEND, self.expected)
        door = self.page.locator('form[action$="/sign-in"] #password')
        door.or_(self.page.get_by_text("Your session has expired.")).first.wait_for()
        if not door.count():  # The page stays, because it has files.
            self.page.reload()
        self.page.fill("#username", self.account.name)
        door.fill(self.account.password)
        door.press("Enter")
        self.page.wait_for_url(self.url)
        self.page.wait_for_selector("html[data-ready]", state="attached")
        self.expect_values()

    def count_marks(self):
        """How often the form's page and the lists show its text, and how many entries the page lists."""
        paths = ("/drafts", f"/@{self.account.name}", "/albums", "/events", "/contests", "/groups")
        addresses = (self.url, *(self.browser.url + path for path in paths))
        texts = [self.browser.context.request.get(address).text() for address in addresses]
        return [text.count(MARK) for text in texts], texts[0].count("<li")

    def lose_the_answer(self):
        """Send the form, and again after a reload, which must add nothing. Returns the first status."""
        statuses, losing = [], [True]

        def lose(route):
            request = route.request
            if not losing or request.method == "GET" or UNRELATED.search(request.url):
                return route.fallback()
            statuses.append(route.fetch().status)
            return route.abort()

        self.choose_again()
        self.page.route("**/*", lose)
        assert self.page.evaluate(SEND, self.expected)
        expect(self.page.get_by_text(UNKNOWN)).to_be_visible()
        self.expect_values()
        once = self.count_marks()
        self.page.wait_for_load_state("networkidle")
        self.page.reload()
        if self.form.count():  # Otherwise it has done what it is for.
            if statuses[0] >= 300 or self.page.get_by_text(UNKNOWN).count():
                self.expect_values()
            self.choose_again()
            losing.clear()
            self.page.evaluate(SEND, self.expected)
            self.page.wait_for_load_state("networkidle")
            expect(self.page.get_by_text(UNKNOWN)).to_have_count(0)
            assert self.count_marks() == once
        return statuses[0]
