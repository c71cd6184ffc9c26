"""The metrics page, parsed as strictly as by any Prometheus scraper."""

import pytest

from tests.node.node_fixture import picture, running
from tests.node.operations.admin.exposition import parse

GOOD = "# HELP a_total Things\n# TYPE a_total counter\na_total 1\n"


@pytest.mark.parametrize(
    "page",
    [
        GOOD + GOOD,
        GOOD + "a_total 2\n",
        GOOD.removesuffix("\n"),
        "a_total 1\n",
        GOOD.replace("a_total", "a"),
        GOOD.replace("counter", "gauge"),
        GOOD + "# HELP b B\n# TYPE b gauge\nb 1\n" + 'a_total{x="1"} 1\n',
        GOOD + 'a_total{x="1",x="2"} 1\n',
        GOOD + 'a_total{x-y="1"} 1\n',
        '# HELP h H\n# TYPE h histogram\nh_bucket{le="1"} 1\nh_sum 1\nh_count 1\n',
        '# HELP h H\n# TYPE h histogram\nh_bucket{le="1"} 2\nh_bucket{le="+Inf"} 1\nh_sum 1\nh_count 1\n',
    ],
)
def test_the_parser_rejects_invalid_pages(page):
    parse(GOOD)
    with pytest.raises(ValueError):
        parse(page)


@pytest.mark.slow
async def test_a_strict_scraper_accepts_the_metrics_of_a_working_node(tmp_path):
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(picture())
        await ada.feed()
        page = await node.admin.get("/metrics")
    families = parse(page.text)
    assert page.headers["Content-Type"].startswith("text/plain; version=")
    assert sum(name.startswith("heliograph_") for name in families) > 50
