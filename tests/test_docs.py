"""The documents tell the truth: links lead somewhere, examples run as printed, the reference is current."""

import json
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest

from cli import reference
from node.features import FEATURES
from tests.cli.live import environment, running
from tests.hangs import killed_if_late

ROOT = Path(__file__).parent.parent
DOCUMENTS = sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("node/features/*/*.md")])
LINK = re.compile(r"\]\(([^)\s]+)\)")
PICTURE = re.compile(r"!\[[^\]]+\]\(([^)\s]+)\)")
FENCE = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
URL = "http://127.0.0.1:8000"
BETWEEN = "@@@"  # printed after each block, so that what each printed is known
needs_curl = pytest.mark.skipif(not shutil.which("curl"), reason="the examples are curl's")


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with running(tmp_path_factory.mktemp("node") / "data") as url:
        yield url


@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda path: str(path.relative_to(ROOT)))
def test_links_lead_somewhere(document):
    text = FENCE.sub("", document.read_text())
    for target in LINK.findall(text):
        if "://" not in target and not target.startswith("#"):
            assert (document.parent / target.partition("#")[0]).exists(), target


@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda path: str(path.relative_to(ROOT)))
def test_anchors_exist(document):
    text = FENCE.sub("", document.read_text())
    for target in LINK.findall(text):
        file, hash_sign, anchor = target.partition("#")
        if hash_sign and "://" not in target:
            assert anchor in anchors(document.parent / file if file else document), target


def anchors(document):
    """The anchors that GitHub and GitLab make of a document's headings."""
    headings = re.findall(r"^#+ (.*)$", FENCE.sub("", document.read_text()), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).strip().replace(" ", "-") for heading in headings}


@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda path: str(path.relative_to(ROOT)))
def test_named_source_files_exist(document):
    """Documents name files from the top folder, such as `cluster/raft/core.py` or `node/social/`."""
    named = re.compile(r"`((?:storage|cluster|node|cli|bench|tests|docs)/[\w./-]*)`")
    for name in named.findall(document.read_text()):
        assert (ROOT / name).exists(), name


def test_the_reference_is_current():
    outdated = [path.name for path, text in reference.pages().items() if path.read_text() != text]
    assert outdated == [], "run `make reference`"


def test_the_readme_and_the_benchmarks_stay_short():
    assert (ROOT / "README.md").read_text().count("\n") <= 150
    assert len((ROOT / "docs/benchmarks.md").read_text().split()) <= 1500


def test_the_architecture_lists_each_feature_once():
    index = (ROOT / "ARCHITECTURE.md").read_text().partition("| subject | features |")[2].partition("\n\n")[0]
    assert sorted(re.findall(r"`(\w+)`", index)) == sorted(FEATURES)


def test_each_index_lists_its_pages():
    for index in ROOT.glob("docs/*/README.md"):
        pages = {page.name for page in index.parent.glob("*.md")} - {index.name}
        assert pages <= set(LINK.findall(index.read_text())), index


@pytest.mark.parametrize("page", sorted(ROOT.glob("docs/users/*.md")), ids=lambda path: path.name)
def test_a_page_for_users_begins_with_a_picture_and_ends_with_its_exceptions(page):
    text = FENCE.sub("", page.read_text())
    picture = PICTURE.fullmatch(text.split("\n\n")[1])
    assert picture and (page.parent / picture[1]).is_file()
    assert re.findall(r"^## (.*)$", text, re.MULTILINE)[-1] == "Exceptions"


def test_each_picture_is_used():
    used = {
        (document.parent / target).resolve()
        for document in DOCUMENTS
        for target in PICTURE.findall(document.read_text())
    }
    assert [path.name for path in ROOT.glob("docs/web/*") if path.resolve() not in used] == []


@pytest.mark.slow
@needs_curl
def test_the_first_steps(node, tmp_path):
    fences = FENCE.findall((ROOT / "docs/developers/first-steps.md").read_text())
    blocks = [until_first_line(text) if kind == "python" else text for kind, text in fences if kind]
    printed = iter(run_shell(blocks, node, tmp_path))
    got = next(printed)
    for kind, text in [*fences[1:], ("sh", "")]:
        if kind:
            assert got == "", "the page does not show what this prints"
            got = next(printed, "")
        else:
            assert plain(got) == plain(text)
            got = ""


@pytest.mark.slow
@needs_curl
def test_the_examples_for_clients(node, tmp_path):
    fences = FENCE.findall((ROOT / "docs/developers/api.md").read_text())
    printed = run_shell([text for kind, text in fences if kind == "sh"], node, tmp_path)
    assert "problem" not in "".join(printed[:-1])
    commands = iter(printed)
    got = ""
    for kind, text in fences:
        if kind == "sh":
            got = next(commands)
        elif kind == "json":
            assert plain(got) == plain(text)
    names = {}
    for kind, text in fences:
        if kind == "python":
            exec(placed(text, node, tmp_path), names)
            if "photo_id" in names:
                until_complete(names)
    assert names["captions"] == ["An album", "One #photo"]
    seen = {post["id"]: post for post in names["seen"].json()["posts"]}
    assert seen[names["photo_id"]]["liked_by_me"]
    names["http"].close()


@pytest.mark.slow
@needs_curl
def test_the_examples_for_topics(node, tmp_path):
    fences = FENCE.findall((ROOT / "docs/developers/topics.md").read_text())
    printed = iter(run_shell([text for kind, text in fences if kind == "sh"], node, tmp_path))
    got = ""
    for kind, text in fences:
        if kind == "sh":
            assert got == "", "the page does not show what this prints"
            got = next(printed)
        elif kind == "json":
            assert plain(got).strip() == plain(text).strip()
            got = ""
    bot = next(text for kind, text in fences if kind == "python")
    output = fences[[kind for kind, _ in fences].index("python") + 1][1]
    assert len(bot.splitlines()) <= 10
    with subprocess.Popen(
        [sys.executable, "-uc", placed(bot, node, tmp_path)], stdout=subprocess.PIPE, text=True
    ) as running_bot:
        with killed_if_late(running_bot):
            printed = running_bot.stdout.readline()
        running_bot.kill()
    assert printed == output


def until_first_line(bot):
    """A shell script that runs a program until it has printed something."""
    return f"""
.venv/bin/python -u - > /tmp/printed <<'END' &
{bot}
END
until [ -s /tmp/printed ]; do sleep 0.1; done
kill $!
cat /tmp/printed
"""


def until_complete(names):
    """Return when the photo of the examples can be liked, which takes longer on a busy machine."""
    post = f"/v1/posts/{names['photo_id']}"
    while names["http"].get(post, headers=names["headers"]).json()["upload_status"] == "processing":
        time.sleep(0.05)


def placed(text, url, folder):
    """An example for this machine: the node's URL, a folder of its own, the Python that runs the tests."""
    for here, there in (("/tmp/", f"{folder}/"), (URL, url), (".venv/bin/python", sys.executable)):
        text = text.replace(here, there)
    return text


def run_shell(blocks, url, folder):
    """What each block prints, run one after the other in one shell."""
    script = "set -euo pipefail\n" + f"echo {BETWEEN}\n".join(placed(block, url, folder) for block in blocks)
    done = subprocess.run(
        ["bash", "-c", script], cwd=ROOT, capture_output=True, text=True, timeout=60, env=environment()
    )
    assert done.returncode == 0, f"{done.stderr}\n{done.stdout}"
    return done.stdout.split(f"{BETWEEN}\n")


def plain(text):
    """The text without what differs from run to run: ids, times, hashes, sizes, the picture's blur."""
    text = re.sub(r'"placeholder": "[^"]*"', '"placeholder": "…"', text)
    text = re.sub(r"\b[0-9a-f]{64}\b", "HASH", text)
    return re.sub(r"\d+", "N", text)


@pytest.mark.slow
def test_what_differs_is_known():
    assert plain(json.dumps({"id": "12", "at": f"/media/{'0a' * 32}.webp"})) == (
        '{"id": "N", "at": "/media/HASH.webp"}'
    )
