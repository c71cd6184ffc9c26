"""Pages and scripts avoid what Safari 16.4 lacks or does differently.

tests/browser/test_webkit.py runs a current WebKit, which does not show these faults.
"""

import re

from node.web.rendering import PHOTO_ACCEPT
from tests.crash.node_process import ROOT

LATER_CALLS = re.compile(
    r"\.(checkVisibility|showPopover|startViewTransition|isSubsetOf|symmetricDifference)\("
    r"|\b(Object\.groupBy|Map\.groupBy|Promise\.withResolvers|Promise\.try|URL\.parse|URL\.canParse)\("
    r"|\brequestIdleCallback\("
)


def sources(pattern):
    paths = sorted((ROOT / "node").rglob(pattern))
    assert paths
    return [(path.name, path.read_text()) for path in paths]


def test_scripts_call_no_later_function():
    assert [(name, call[0]) for name, text in sources("*.js") for call in LATER_CALLS.finditer(text)] == []


def test_styles_have_the_prefixes_that_safari_needs():
    for name, text in sources("*.css"):
        for prefixed in ("user-select:", "backdrop-filter:"):
            assert text.count(f" {prefixed}") == text.count(f"-webkit-{prefixed}"), name


def test_inputs_that_name_heic_name_jpeg_first():
    assert PHOTO_ACCEPT.startswith("image/jpeg,") and ".heic" in PHOTO_ACCEPT
    assert [name for name, text in sources("*.html") if re.search(r'accept="[^"]*heic', text)] == []
