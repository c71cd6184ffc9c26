"""Content negotiation: languages, compression, and whether a client wants a page."""

import pytest

from node.http.negotiation import accepts, accepts_page
from node.web.i18n import Catalogue

CATALOGUE = Catalogue()


@pytest.mark.parametrize(
    "header, language",
    [
        ("de", "de"),
        ("de; q=0.9", "de"),
        ("DE ; Q=0.9", "de"),
        ("de-AT, en;q=0.8, *;q=0.1", "de"),
        ("de_CH", "de"),
        ("en;q=0.1, de;q=0.9, fr;q=0", "de"),
        ("it, de;q=0.5", "de"),
        ("en ;q=0.5 , de-DE ; q=0.7", "de"),
        ("en;q=0, *", "de"),
        ("de;q=0, *;q=0.5", "en"),
        ("de;q=0", "en"),
        ("de;q=0.5, en-GB", "en"),
        ("en, de", "en"),
        ("de, en", "de"),
        ("*", "en"),
        ("it", "en"),
        ("fr-CA, en;q=0.5", "fr"),
        ("es-419", "es"),
        ("de;q=2, de;q=x", "en"),
        ("", "en"),
        (None, "en"),
    ],
)
def test_the_language_follows_from_the_accept_language_header(header, language):
    assert CATALOGUE.choose(None, header).language == language
    assert CATALOGUE.choose("de", header).language == "de"


@pytest.mark.parametrize(
    "header, taken",
    [
        ("gzip", True),
        ("br, GZip ; q=0.5", True),
        ("*", True),
        ("*;q=0.1", True),
        ("br, *;q=0", False),
        ("gzip;q=0, *", False),
        ("gzip; q=0.000", False),
        ("identity", False),
        ("", False),
    ],
)
def test_gzip_is_used_only_if_the_client_accepts_it(header, taken):
    assert accepts(header, "gzip") is taken


def test_browsers_get_pages_and_other_clients_get_json():
    assert accepts_page("application/xhtml+xml, Text/HTML;q=0.9, */*;q=0.8")
    assert not accepts_page("*/*") and not accepts_page("text/html;q=0, application/json")
