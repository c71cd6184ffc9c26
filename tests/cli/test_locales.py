"""Commands work in locales that are not UTF-8."""

import json
import os
import subprocess
import sys
import tomllib

import pytest

pytestmark = pytest.mark.slow

FOLDER = "Schüler-Łódź-😀"
SETTING = f"web.languages_folder=/srv/{FOLDER}"
ASCII_LOCALE = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
ASCII, LATIN_1 = {"PYTHONIOENCODING": "ascii"}, {"PYTHONIOENCODING": "latin-1"}


def run(locale, *words):
    command = [sys.executable, "-c", "from cli.main import main; main()", *words]
    result = subprocess.run(command, env=os.environ | locale, capture_output=True, check=False, timeout=120)
    assert result.returncode == 0, result.stderr
    return result


@pytest.mark.parametrize("locale", [ASCII_LOCALE, ASCII, LATIN_1], ids=["C", "ascii", "latin-1"])
def test_json_and_toml_stay_exact(locale):
    shown = json.loads(run(locale, "config", "show", "--set", SETTING, "--json").stdout)
    assert FOLDER in json.dumps(shown, ensure_ascii=False)
    settings = tomllib.loads(run(locale, "config", "show", "--set", SETTING, "--toml").stdout.decode())
    assert settings["web"]["languages_folder"] == f"/srv/{FOLDER}"


@pytest.mark.parametrize("locale", [ASCII_LOCALE, ASCII], ids=["C", "ascii"])
def test_ascii_is_treated_as_utf8(locale):
    assert FOLDER in run(locale, "config", "show", "--set", SETTING).stdout.decode()


def test_characters_that_an_encoding_lacks_are_replaced_with_a_warning():
    result = run(LATIN_1, "config", "show", "--set", SETTING)
    assert "Schüler-\\u0141ód\\u017a-" in result.stdout.decode("latin-1")
    assert b"were replaced" in result.stderr
