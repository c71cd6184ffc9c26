"""The scripts for live events know what the server sends."""

import re
from pathlib import Path

import node.web
from node.features.event_types import EVENT_TYPES
from node.features.live_events import post_counts


def test_the_web_app_subscribes_to_all_events():
    script = (Path(node.web.__file__).parent / "static" / "event_source.js").read_text()
    names = re.findall(r'"(\w+)"', re.search(r"const NAMES = \[(.*?)\]", script, re.DOTALL)[1])
    assert names == [*dict.fromkeys(one.name for one in EVENT_TYPES), post_counts.NAME, "reload"]
