"""The checks of scripts, on a copy of the shared scripts with a new feature."""

import shutil

import pytest

from tests.landing import scripts
from tests.test_layering import ROOT

GOOD = """// @ts-check
import { h } from "./dom.js";

/** @param {number} mark */
export const markView = (mark) => h("b", {}, mark.toFixed(1), document.title);
"""


def test_only_files_that_exist_are_exempt():
    assert [name for name in scripts.EXEMPT if not name.startswith("#") and not (ROOT / name).exists()] == []


@pytest.mark.proof
@pytest.mark.release
@pytest.mark.skipif(not (ROOT / scripts.PROGRAMS).exists(), reason="run `make npm-programs`")
def test_faults_of_new_scripts_are_named_and_exempt_scripts_pass(tmp_path, monkeypatch, capfd):
    for folder in ("node/web/static", "tests/landing"):
        shutil.copytree(ROOT / folder, tmp_path / folder)
    for name in ("node_modules", "package.json", "eslint.config.js"):
        (tmp_path / name).symlink_to(ROOT / name)
    static = tmp_path / "node/features/ballots/static"
    static.mkdir(parents=True)
    monkeypatch.chdir(tmp_path)
    (static / "marks.js").write_text(GOOD)
    assert scripts.main() == 0

    faults = {
        static / "unmarked.js": "export const mark = 1;\n// @ts-check\n",
        static / "silenced.js": "// @ts-check\n// @ts-nocheck\n",
        static / "untyped.js": "// @ts-check\nexport const twice = (mark) => 2 * mark;\n",
        static / "mistyped.js": '// @ts-check\nimport { markView } from "./marks.js";\nmarkView("9");\n',
        static / "unknown.js": '// @ts-check\nexport { nothing } from "./dom.js";\n',
        tmp_path / "tests/unused.cjs": 'const files = require("fs");\n',
    }
    for path, text in faults.items():
        path.write_text(text)
    assert scripts.main() == 1
    output = capfd.readouterr().out
    assert [path.name for path in faults if path.name not in output] == []
