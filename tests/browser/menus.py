"""Opens the menus of a page and the sections of the settings, and answers questions."""


def open_menu(page, label="More actions"):
    menu = page.locator(f'.menu:has(> summary[aria-label="{label}"])').first
    if menu.get_attribute("open") is None:
        menu.locator("> summary").click()


def unfold(page, section):
    page.locator(".rows summary", has_text=section).click()


def confirm(page, text):
    """Press a button that asks first, and agree."""
    question = page.locator(".question", has=page.locator("summary", has_text=text)).first
    question.locator("summary").click()
    question.get_by_role("button").click()
