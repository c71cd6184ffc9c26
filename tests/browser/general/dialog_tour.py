"""Presses each kind of control on pages, and examines the dialogs, sheets, menus and questions that open."""

import re
from collections.abc import Iterator
from pathlib import Path

from playwright.sync_api import Page

from node.web.assets import FOLDERS
from tests.browser.api_users import modest_picture
from tests.browser.conftest import Watched

PROBE = Path(__file__).with_name("dialog_probe.js")
TYPED = "Typed text"
PASSES_MAX = 3  # over one page; a control can remove others, which a reload brings back
QUIET_MS = 25
_IMPORT = re.compile(r'import \{([^}]*)\} from "./announce.js"')
_PART = re.compile(r"<(button|summary|details|dialog|script|\w+-[\w-]+)\b([^>]*)>")
_TRAIT = re.compile(r'(?:class|src|data-(?:act|state|private))="[^"]*"|data-[\w-]+')
# A dialog that opens late takes the focus away.
_IS_UNFILLED = "(field) => !field.value && field === document.activeElement"
_PAUSE = "(ms) => new Promise((done) => setTimeout(() => setTimeout(done), ms))"
_REVEALS = re.compile(r"\b(checkbox|summary)\b")  # kinds of controls without which others stay hidden
_FRAME = re.compile(r"/(\w+\.js)(?:\?\d+)?:(\d+):")

Place = tuple[str, int]  # a script and a line


def openers() -> Iterator[tuple[Place, str]]:
    """Yield the lines of the app's scripts that open a dialog."""
    for path in (path for folder in FOLDERS for path in folder.glob("*.js")):
        script = path.read_text()
        imported = re.findall(r"\w+", " ".join(_IMPORT.findall(script)))
        names = [name for name in ("ask", "show") if name in imported]
        call = re.compile("|".join([r"\.showModal\(", *(rf"(?<![.\w]){name}\(" for name in names)]))
        for number, line in enumerate(script.split("\n"), 1):
            if call.search(line):
                yield (path.name, number), line.strip()


def telling_paths(pages: dict[str, dict[str, str]]) -> Iterator[str]:
    """Yield the first page of each route, and each further one that has a new kind of control."""
    known: set[tuple[str, ...]] = set()
    for of_route in pages.values():
        for number, (path, html) in enumerate(of_route.items()):
            parts = {(tag, *_TRAIT.findall(attributes)) for tag, attributes in _PART.findall(html)}
            if not number or parts - known:
                yield path
            known |= parts


class Tour:
    """Visits pages in one browser. Each kind of control is pressed once, on the first page that has it."""

    def __init__(self, browser: Watched) -> None:
        self.browser = browser
        browser.context.add_init_script(path=PROBE)
        self.page: Page = browser.page()
        self.page.on("dialog", lambda dialog: dialog.accept())
        self.pressed: set[str] = set()
        self.layers: list[str] = []
        self.reached: set[Place] = set()
        self.faults: dict[str, str] = {}  # with the place where each was first seen

    def visit(self, path: str) -> None:
        for _ in range(PASSES_MAX):
            self.page.goto(self.browser.url + path)
            self.examine()
            if self.page.locator("photo-uploader[data-hosted]").count():
                photo = {"name": "chosen.jpg", "mimeType": "image/jpeg", "buffer": modest_picture()}
                self.page.locator(".upload-input").set_input_files(photo)
                self.page.wait_for_selector("img.thumb")
                self.examine()
            before = set(self.pressed)
            offered = self._press_all()
            if self.pressed != before:
                self.page.evaluate("document.activeElement.blur()")
                self.page.keyboard.press("?")
                self.examine()
            for stack in self.page.evaluate("probe.stacks"):
                self.reached |= {(name, int(line)) for name, line in _FRAME.findall(stack)}
            if offered <= self.pressed:
                return
            self.pressed -= {kind for kind in offered if _REVEALS.search(kind)}

    def _press_all(self) -> set[str]:
        """Return the kinds of controls that the page has had."""
        offered = set()
        while True:
            offered |= set(self.page.evaluate("probe.kinds()"))
            kinds = self.page.evaluate("(pressed) => probe.press(pressed)", list(self.pressed & offered))
            self.pressed |= set(kinds)
            if not (kinds or self.page.evaluate("probe.close()")):
                return offered
            self.examine()

    def _settle(self) -> None:
        """Wait by the page's own timer, which a busy machine delays like the page's scripts."""
        self.page.evaluate(_PAUSE, QUIET_MS)
        while self.browser.is_loading:
            self.browser.wait_until_idle(self.page, QUIET_MS)
            self.page.evaluate(_PAUSE, QUIET_MS)

    def examine(self) -> None:
        """Note the faults of the layers that have opened since the last call."""
        self._settle()
        while layer := self.page.evaluate("probe.next()"):
            self.layers.append(layer)
            faults = self.page.evaluate("probe.coveredControls()")
            while field := self.page.evaluate_handle("probe.emptyField()").as_element():
                field.focus()
                self.page.keyboard.insert_text(TYPED)
                if field.evaluate(_IS_UNFILLED):
                    faults.append("a field takes no text")
            for theme in ("dark", "light"):
                self.page.emulate_media(color_scheme=theme)
                faults += [f"{fault} ({theme})" for fault in self.page.evaluate("probe.faintTexts()")]
            for fault in faults:
                self.faults.setdefault(fault, f"{self.page.url} {layer}")
