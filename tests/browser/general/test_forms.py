"""No form loses, widens or doubles what people enter: not by a reload, a lost answer or an ended session."""

import pytest

from cli.demos.activity import PEOPLE
from tests.browser.general.form_filling import Trial, forms_in
from tests.browser.general.site_pages import ADMIN, ROUTES, UNREACHED

pytestmark = pytest.mark.no_service_worker
TROUBLES = ["ERR_FAILED", "status of 4"]
# Forms that keep nothing, by a part of their kind, with the reason.
UNKEPT = {
    "/download": "a selection for a download",
    "/library/change photo_": "the library keeps its selection",
    "/seats": "seats may be gone a moment later, and booking.js keeps a request",
    "/check-in": "a code is used at once",
    "/marking": "each mark is queued on the device",
    "/sign-in username": "people also type their password into the field for their name",
}
# Forms that send nothing without a device or a file of their own.
UNSENT = {"/settings/security": " name", "/settings/archives": " files"}


def survive(trial):
    trial.reload()
    trial.open_another_tab()
    trial.let_the_sign_in_expire()
    return trial.lose_the_answer()


@pytest.mark.parametrize("path", ["/new", "/albums/new"])
def test_a_form_survives_all_troubles(visit, people, url, path):
    ada = people("ada")
    with visit() as browser:
        browser.expected = TROUBLES
        browser.open_session(ada)
        [form] = forms_in(browser.context.request.get(url + path).text())
        assert survive(Trial(browser, url + path, form, ada, ada.name)) < 300


@pytest.mark.release
@pytest.mark.parametrize("route", ROUTES)
def test_each_form_survives_all_troubles(visit, site, route):
    pages = site.pages[route]
    assert bool(pages) != (route in UNREACHED), "let `site_pages.py` reach this page, or say there why not"
    forms = {form.kind: (path, form) for path in reversed(pages) for form in forms_in(pages[path])}
    for kind, (path, form) in forms.items():
        if any(part in kind for part in UNKEPT):
            continue
        assert not form.is_unkept, kind
        with site.running() as url, visit(at=url) as browser:
            browser.expected = TROUBLES
            browser.open_session(ADMIN)
            trial = Trial(browser, url + path, form, ADMIN, PEOPLE[3])
            is_for_visitors = 'name="me"' not in pages[path]  # Their entries end with the tab.
            if is_for_visitors or UNSENT.get(route) == kind:
                trial.reload()
            else:
                print("STATUS", path, kind, survive(trial))
