"""Which tests `make check` selects."""

import subprocess
from pathlib import Path

import pytest

from tests.landing import changes


@pytest.fixture(autouse=True)
def in_the_checkout(monkeypatch, pytestconfig):
    monkeypatch.chdir(pytestconfig.rootpath)


@pytest.mark.parametrize(
    ("file", "folders"),
    [
        ("node/features/saved/reads.py", {"node/features/saved"}),
        ("tests/node/features/saved/test_deleted.py", {"node/features/saved"}),
        ("node/features/federation/delivery/new.py", {"node/features/federation"}),
        ("node/features/saved/commands.py", {"node/features/saved", "storage", "upgrade"}),
        ("node/server/new.py", {"node/server", "node/server/http2"}),
        ("node/app.py", {"node"}),
        ("cluster/replication/engine.py", {"cluster", "cluster/simulation"}),
        ("tests/cluster/raft/stories/new.txt", {"cluster/raft"}),
        ("node/features/saved/README.md", {"."}),
        ("setup.cfg", {"."}),
        ("tests/browser/conftest.py", set()),
        ("tests/browser/albums/test_cards.py", set()),
    ],
)
def test_a_file_selects_its_folder_next_to_the_budgets_and_the_structure(file, folders):
    always, selected = set(changes.tests_for([])), set(changes.tests_for([file]))
    assert {"tests/budgets/test_requests.py", "tests/test_structure.py"} <= always <= selected
    assert {str(Path(test).parent.relative_to("tests")) for test in selected - always} == folders


@pytest.mark.parametrize(
    ("file", "selected", "left_out"),
    [
        ("tests/browser/test_feed.py", ["test_feed.py"], "test_reading.py"),
        ("tests/browser/conftest.py", ["test_feed.py", "albums/test_cards.py"], "conftest.py"),
        ("node/features/albums/static/new.js", ["albums/test_cards.py"], "test_feed.py"),
        ("node/features/contests/pages.py", ["test_contests.py"], "test_feed.py"),
        ("node/features/video/static/new.js", ["test_videos.py"], "test_feed.py"),
        ("node/features/home/templates/new.html", ["test_feed.py", "layout/test_look.py"], "conftest.py"),
        ("node/web/static/dom.js", ["test_offline.py", "test_trouble.py"], "conftest.py"),
        ("node/features/kafka/new.py", [], "test_feed.py"),
        ("node/features/contests/README.md", [], "test_contests.py"),
        ("tests/browser/test_deleted.py", [], "test_deleted.py"),
    ],
)
def test_a_file_selects_its_browser_tests(file, selected, left_out):
    names = {test.removeprefix("tests/browser/") for test in changes.browser_tests_for([file])}
    assert names >= set(selected) and left_out not in names and bool(names) == bool(selected)


def test_the_map_names_only_tests_that_exist():
    names = set(changes.ALWAYS).union(*changes.ELSEWHERE.values())
    assert [name for name in names if not changes.tests_in(changes.TESTS / name)] == []


def test_commits_edits_moves_and_new_files_are_changes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", "/dev/null")
    script = """
        git init; git config user.name Ada; git config user.email ada@photos.test
        echo ignored > .gitignore; for name in kept edited from; do echo $name > $name; done
        git add .; git commit -m Begin; git mv from to; git commit -m Move
        echo more >> edited; touch ignored 'new é'
    """
    subprocess.run(["sh", "-ec", script], check=True)
    assert changes.changed_files("HEAD") == {"edited", "new é"}
    assert changes.changed_files("HEAD~") == {"edited", "new é", "from", "to"}
    with pytest.raises(SystemExit, match="BASE=kept"):
        changes.changed_files("kept")
