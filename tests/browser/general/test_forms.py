"""No form loses, widens or doubles what people enter: not by a reload, a lost answer or an ended session."""

import pytest

from cli.demos.activity import PEOPLE
from tests.browser.general.form_filling import Trial, forms_in
from tests.browser.general.site_pages import ADMIN, ROUTES

pytestmark = pytest.mark.no_service_worker
TROUBLES = ["ERR_FAILED", "status of 4"]


@pytest.mark.parametrize("path", ["/new", "/albums/new"])
def test_a_form_survives_all_troubles(visit, people, url, path):
    ada = people("ada")
    with visit() as browser:
        browser.expected = TROUBLES
        browser.open_session(ada)
        [form] = forms_in(browser.context.request.get(url + path).text())
        trial = Trial(browser, url + path, form, ada.name)
        trial.run(ada)
        assert trial.status < 300


@pytest.mark.release
@pytest.mark.parametrize("route", ROUTES)
def test_each_form_survives_all_troubles(visit, site, route):
    forms = {
        form.kind: (path, form)
        for path, html in reversed(site.pages[route].items())
        for form in forms_in(html)
    }
    for path, form in forms.values():
        if form.is_unkept:
            continue
        with site.running() as url, visit(at=url) as browser:
            browser.expected = TROUBLES
            browser.open_session(ADMIN)
            trial = Trial(browser, url + path, form, PEOPLE[3])
            trial.run(ADMIN)
            print("STATUS", path, form.kind, trial.status)
