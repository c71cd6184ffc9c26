"""Links in user texts: mentions, hashtags and URLs become links, and all other text is escaped."""

import json
import re
from pathlib import Path

import pytest

from node.social.hashtags import hashtags
from node.web.linked_text import linked
from tests.node.web.visitors import Elements

HOSTILE = '<script>alert(1)</script> @ada" onclick=x @b&c'


CASES = json.loads((Path(__file__).parents[2] / "fixtures/texts_with_links.json").read_text())


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["text"][:30])
def test_links_and_hashtags_are_recognised(case):
    html = linked(case["text"])
    links = [
        [a["href"], re.sub("<[^>]+>", "", part)]
        for a, part in zip(Elements(html).named("a"), re.findall("<a .*?</a>", html), strict=True)
    ]
    assert [[href, html_text.replace("&#39;", "'")] for href, html_text in links] == case["links"]
    assert hashtags(case["text"]) == tuple(case["hashtags"])
    for a in Elements(html).named("a"):
        assert a["href"].startswith("/@") or {"nofollow", "noopener"} <= set(a["rel"].split())


@pytest.mark.parametrize(
    ("text", "names"),
    [
        ("@ada and @Bob_1.x", ["ada", "Bob_1.x"]),
        ("(@ada), @bob. @x.y!", ["ada", "bob", "x.y"]),
        ("mail a@b.c, path x/@ada, @ada@bob, ß@ada, @adaß", []),
        ("@a-b@x.example. (@c@h.test:8443), @d@e.f@g", ["a-b@x.example", "c@h.test:8443"]),
        ("@ @. @... @…", []),
        ("@" + "a" * 30, ["a" * 30]),
        ("@" + "a" * 31 + " @bob", ["bob"]),
        ("شمس @ada شمس\n@bob", ["ada", "bob"]),
    ],
)
def test_mentions_are_recognised(text, names):
    html = linked(text)
    assert re.findall('href="/@([^"]+)"', html) == names
    assert re.sub("<[^>]+>", "", html) == text


def test_html_in_texts_is_escaped():
    html = linked(HOSTILE)
    assert re.findall("<[a-z]+", html) == ["<a", "<a"] and html.unescape().count("<script>") == 1
    assert "&lt;script&gt;" in html and 'ada</a>&#34; onclick=x <a class="mention" href="/@b">' in html


@pytest.mark.slow
def test_long_texts_are_rendered_quickly():
    """A pattern with quadratic running time would take hours for these texts."""
    for text in ("@" * 1_000_000, "@a" * 500_000, " @" + "." * 1_000_000, " @" + "a" * 1_000_000 + "@"):
        assert "href" not in linked(text)
