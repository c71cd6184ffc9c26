"""The scripts for live events know what the server sends."""

import re
from pathlib import Path

import node.web
from node.features.finding import modules_named
from node.features.live_events import post_counts


def test_the_web_app_subscribes_to_all_events():
    script = (Path(node.web.__file__).parent / "static" / "event_source.js").read_text()
    names = re.findall(r'"(\w+)"', re.search(r"const NAMES = \[(.*?)\]", script, re.DOTALL)[1])
    modules = modules_named("events", "*_events")
    sent = {event_type.name for module in modules for event_type in getattr(module, "EVENT_TYPES", ())}
    assert set(names) == {*sent, post_counts.NAME, "reload"}
