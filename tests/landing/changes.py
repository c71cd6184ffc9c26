"""Prints the test files that `make check` runs for a change: `python -m tests.landing.changes BASE`.

With `--browser` before `BASE`, it prints the browser tests that `SLOW=1` adds.

`tests/` mirrors the source, so a changed file selects the nearest folder of tests. The map is rough on
purpose, because `.ci/run` and `make test-release` together run everything.
"""

import subprocess
import sys
from fnmatch import fnmatch
from pathlib import Path

TESTS = Path("tests")
BROWSER = TESTS / "browser"
ALWAYS = ("budgets", "test_layering.py", "test_structure.py")
# The folders inside these are subjects of their own, and are not selected with them.
BROAD = {TESTS / name for name in ("", "cluster", "node", "node/features")}
STORED = ("storage/test_messages.py", "storage/test_records.py", "upgrade/test_recorded_commands.py")
INTERFACES = ("test_docs.py", "upgrade/test_interfaces.py")
ELSEWHERE = {  # changed files: further tests
    "node/*commands.py": STORED,
    "node/*rows.py": STORED,
    "node/*/state/*": STORED,
    "node/social/*": STORED,
    "cluster/partition/*": STORED,
    "cli/*": INTERFACES,
    "node/*api.py": INTERFACES,
    "node/runtime/settings.py": INTERFACES,
    "node/features/*api.py": ("node/features",),
    "node/features/*pages.py": ("node/features",),
    "node/features/*/static/*": ("node/web",),
    "node/features/*/templates/*": ("node/web",),
    "node/features/*/words/*": ("node/web",),
    "node/features/atom/*": ("node/features/community",),
    "node/features/backup_schedule/*": ("node/operations/backups",),
    "node/simulation/*": ("cluster/simulation",),
    "cluster/*": ("cluster/simulation",),
    "storage/*": ("crash",),
    "tests/fixtures/*": (*STORED, "upgrade"),
    "Makefile": ("landing",),
}


def changed_files(base):
    """Return the files that differ from the commit `base`, also deleted and untracked ones."""

    def listed(*words):
        done = subprocess.run(["git", *words], capture_output=True, text=True)
        if done.returncode:
            sys.exit(f"Cannot compare with BASE={base}: {done.stderr.strip()}")
        return set(done.stdout.split("\0")[:-1])

    untracked = listed("ls-files", "-z", "--others", "--exclude-standard")
    return listed("diff", "-z", "--name-only", "--no-renames", base, "--") | untracked


def places_for(file):
    """Return the folders and files of tests that one changed file selects."""
    if file.endswith(".md"):
        return [TESTS / "test_docs.py"]
    nearest = next(folder for folder in (TESTS / file.removeprefix("tests/")).parents if tests_in(folder))
    further = (name for pattern, names in ELSEWHERE.items() if fnmatch(file, pattern) for name in names)
    return [nearest, *(TESTS / name for name in further)]


def tests_in(place):
    return [place] if place.is_file() else list(place.glob("test_*.py" if place in BROAD else "**/test_*.py"))


def tests_for(files):
    places = {TESTS / name for name in ALWAYS}.union(*map(places_for, files))
    return sorted({str(test) for place in places for test in tests_in(place) if BROWSER not in test.parents})


def browser_tests_of(file):
    """Return a changed browser test, those next to a changed module of theirs, or those that are named after
    a changed feature. A part of a page that names none selects all."""
    path, everything = Path(file), tests_in(BROWSER)
    if BROWSER in path.parents:
        return tests_in(path if path.name.startswith("test_") else path.parent)
    named = []
    if fnmatch(file, "node/features/*/*") and path.suffix != ".md":
        named = [test for test in everything if path.parts[2] in str(test.relative_to(BROWSER))]
    is_of_page = path.parts[0] == "node" and {"static", "templates"} & set(path.parts)
    return named or (everything if is_of_page else [])


def browser_tests_for(files):
    return sorted({str(test) for file in files for test in browser_tests_of(file)})


def main(base):
    files = changed_files(base)
    print(f"Files that differ from BASE={base}: {len(files)}", file=sys.stderr)
    if any(BROWSER in Path(file).parents or "/static/" in file for file in files):
        print("Browser tests need SLOW=1, or: make test-web ONLY=tests/browser/…", file=sys.stderr)
    print(*tests_for(files))


if __name__ == "__main__":
    if sys.argv[1] == "--browser":
        print(*browser_tests_for(changed_files(sys.argv[2])))
    else:
        main(sys.argv[1])
