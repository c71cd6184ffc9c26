"""`heliograph post trace`, and photos whose file has the same name."""

from pathlib import Path

from cli.user.post_trace import _delay, _summary, trace
from cli.user.posts import post


def test_a_file_named_trace_is_posted_and_not_traced(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    context = post.make_context("post", ["trace", "123"])
    assert context.command is trace and context.params["post"] == "123"
    (tmp_path / "trace").touch()
    context = post.make_context("post", ["trace"])
    assert context.command is post and context.params["photos"] == (Path("trace"),)


def test_delays_are_shown_with_their_uncertainty():
    delays = [(None, None), (12, 1), (480, 6), (599_386, 6)]
    shown = [_delay({"delay_ms": delay, "error_ms": error}) for delay, error in delays]
    assert shown == ["", "12 ms", "480 ± 6 ms", "599 s"]


def test_copies_are_summed_up():
    def summary(*files):
        names = ("stored_on", "missing_on", "unknown_on")
        found = [dict(zip(names, file, strict=True)) for file in files]
        return _summary({"published_at": "now", "nodes": [], "files": found})[1:]

    assert summary(("a", "", ""), ("b", "", "")) == [
        "all 2 files of its photographs are where they should be"
    ]
    assert summary(("a", "b", "c"), ("", "", "c")) == [
        "1 of 2 files have no copy on a reachable node",
        "1 of 2 files lack a copy, which is being made",
        "2 of 2 files should also be on nodes that do not respond",
    ]
