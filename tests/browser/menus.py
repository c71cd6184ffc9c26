"""Opens the menus of a page, and the sections of the settings."""


def open_menu(page, label="More actions"):
    menu = page.locator(f'.menu:has(> summary[aria-label="{label}"])').first
    if menu.get_attribute("open") is None:
        menu.locator("> summary").click()


def unfold(page, section):
    page.locator(".rows summary", has_text=section).click()
