"""Checks the new scripts below the current folder: all with ESLint, and those of `node/` with TypeScript.

Browsers see all `static` folders as one. TypeScript's `rootDirs` says the same, but takes no patterns. So
this module writes `tsconfig.json`, which editors then use too.
"""

import json
import subprocess
import sys
from pathlib import Path

EXEMPT = frozenset(Path(__file__).with_name("exempt.txt").read_text().splitlines())
PROGRAMS = Path("node_modules/.bin")
MARK = "// @ts-check"
OPTIONS = {
    "allowJs": True,
    "noEmit": True,
    "strict": True,
    "target": "es2022",
    "module": "es2022",
    "moduleResolution": "bundler",
    "moduleDetection": "force",
    "lib": ["es2023", "dom", "dom.iterable"],
    "types": [],
    "skipLibCheck": True,
}


def main():
    """Return the exit status."""
    scripts = sorted(path for path in Path("node").rglob("*js") if path.suffix in (".js", ".mjs", ".cjs"))
    unmarked = [path for path in scripts if str(path) not in EXEMPT and not is_marked(path)]
    for path in unmarked:
        print(f"{path}:1: a new script must begin with the line `{MARK}`", flush=True)
    folders = [Path("node/web/static"), *sorted(Path("node").glob("*/*/static"))]
    config = {"compilerOptions": {**OPTIONS, "rootDirs": folders}, "files": scripts}
    Path("tsconfig.json").write_text(json.dumps(config, default=str, indent=2))
    style = subprocess.call([PROGRAMS / "eslint", "--max-warnings", "0"])
    types = subprocess.call([PROGRAMS / "tsc"])
    return int(bool(unmarked or style or types))


def is_marked(script):
    """Return whether the mark comes before all code; elsewhere, TypeScript ignores it."""
    lines = (line.strip() for line in script.read_text().splitlines() if line.strip())
    return next((line for line in lines if line == MARK or not line.startswith("//")), None) == MARK


if __name__ == "__main__":
    sys.exit(main())
