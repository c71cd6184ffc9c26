"""Scripts and server recognise the same links in texts."""

import re

import pytest

from node.social.hashtags import hashtags
from node.web.linked_text import linked
from tests.node.web.test_mentions import CASES, HOSTILE

pytestmark = pytest.mark.no_service_worker
LINKED = """async ([module, texts]) => {
    const { linked } = await import(module);
    return texts.map(([text, hashtags]) => {
        const place = document.createElement("p");
        place.append(...linked(text, hashtags, ["gone"]));
        return place.innerHTML;
    });
}"""


def test_scripts_and_server_create_the_same_links(visit, url):
    tags = "#Երևան #ᏣᎳᎩ #ꮳꮃꭹ #µm #ᾠδή #Ὀδυσσεύς #İstanbul #ISTANBUL #STRAẞE"  # small and capital letters
    others = [tags, HOSTILE, "@" + "a" * 31, "@" * 50, "x 🌅@ada", "𝒜@ada 𠮷@ada", "@Gone/@ada"]
    texts = [*(case["text"] for case in CASES), *others]
    with visit() as browser:
        page = browser.page()
        page.goto(f"{url}/people")
        module = page.locator('script[src$="/app.js"]').get_attribute("src").replace("app.js", "mentions.js")
        made = page.evaluate(LINKED, [module, [[text, hashtags(text)] for text in texts]])
    for text, html in zip(texts, made, strict=True):
        there = str(linked(text, hashtags(text), unlinked=["gone"]))
        there = there.replace("&#34;", '"').replace("&#39;", "'")
        assert re.sub("&nbsp;", "\xa0", html) == there, text
