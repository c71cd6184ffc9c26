"""Settings: where their values come from, and the errors for invalid ones."""

import re
from pathlib import Path

import pytest

from node.runtime import settings_sources
from node.runtime.settings import SettingsError
from node.runtime.settings_sources import load


def test_every_setting_has_a_default_and_a_description():
    rows = settings_sources.describe(load(environment={}))
    assert len(rows) > 40
    for row in rows:
        assert row.source == "default"
        assert row.value == row.default
        assert len(row.meaning) > 10
        unit = row.key.rpartition("_")[2]
        if unit in ("s", "bytes", "ms"):
            assert any(word in row.meaning for word in ("second", "byte", "address space")), row


@pytest.mark.slow
def test_every_setting_is_used():
    readers = [
        file
        for file in Path(settings_sources.__file__).parents[1].rglob("*.py")
        if file.name != "settings.py"
    ]
    words = set(re.findall(r"\w+", "\n".join(file.read_text() for file in readers)))
    rows = [
        row for row in settings_sources.describe(load(environment={})) if "has no effect" not in row.meaning
    ]
    names = {row.key.partition(".")[2] for row in rows}
    # Rate limits are looked up by name: reads_count and reads_window_s belong to the limit `reads`.
    looked_up = re.compile(
        "(sign_up|sign_in|uploads|imports|picture_searches|(topic_)?(reads|writes))_(count|window_s)"
    )
    unread = {name for name in names if name not in words and not looked_up.fullmatch(name)}
    assert not unread


def test_flags_override_the_environment_which_overrides_the_file(tmp_path):
    file = tmp_path / "node.toml"
    file.write_text("[http]\nport = 1\nidle_s = 3\nhost = '::1'\n")
    env = {
        "HELIOGRAPH_HTTP_PORT": "2",
        "HELIOGRAPH_HTTP_IDLE_S": "4",
        "OTHER": "x",
        "HELIOGRAPH_URL": "http://a",
    }
    found = load(config=file, environment=env, flags=["http.port=3"])
    assert (found.http.port, found.http.idle_s, found.http.host) == (3, 4.0, "::1")
    rows = {row.key: row.source for row in settings_sources.describe(found)}
    assert rows["http.port"] == "--set"
    assert rows["http.idle_s"] == "HELIOGRAPH_HTTP_IDLE_S"
    assert rows["http.host"] == str(file)
    assert rows["http.graceful_s"] == "default"


def test_lists_can_be_written_with_commas_or_in_toml(tmp_path):
    found = load(environment={"HELIOGRAPH_HTTP_TRUSTED_PROXIES": "10.0.0.0/8, ::1"})
    assert found.http.trusted_proxies == ("10.0.0.0/8", "::1")
    file = tmp_path / "node.toml"
    file.write_text('[http]\ncors_origins = ["https://a.example"]\n')
    assert load(environment={}, config=file).http.cors_origins == ("https://a.example",)


@pytest.mark.parametrize(
    "flag, words",
    [
        ("http.port=70000", ["http.port", "70000", "--set", "65535", "8000"]),
        ("http.port=many", ["http.port", "many", "whole number"]),
        ("http.idle_s=soon", ["http.idle_s", "soon", "seconds"]),
        ("http.prot=1", ["http.prot", "http.port"]),
        ("nonsense", ["SECTION.KEY=VALUE"]),
        ("logs.format=xml", ["logs.format", "xml", "json"]),
        ("storage.shards=0", ["storage.shards", "at least 1"]),
        ("storage.shards=3", ["storage.shards", "3", "--set", "power of two"]),
        ("http.tls_cert=/a.pem", ["http.tls_cert", "http.tls_key"]),
        ("http.trusted_proxies=nobody", ["trusted_proxies", "nobody", "10.0.0.0/8"]),
        ("limits.reads_count=-5", ["limits.reads_count", "-5"]),
    ],
)
def test_an_invalid_flag_is_explained(flag, words):
    with pytest.raises(SettingsError) as caught:
        load(environment={}, flags=[flag])
    for word in words:
        assert word in str(caught.value)


@pytest.mark.parametrize(
    "text, words",
    [
        ("[http", ["not TOML"]),
        ("[www]\nport = 1", ["[www]", "http"]),
        ("port = 1", ["[port]", "not a section"]),
        ("[http]\nport = true", ["http.port", "True", "node.toml"]),
        ("[http]\nports = 80", ["http.ports", "http.port"]),
    ],
)
def test_an_invalid_file_is_explained(tmp_path, text, words):
    file = tmp_path / "node.toml"
    file.write_text(text)
    with pytest.raises(SettingsError) as caught:
        load(environment={}, config=file)
    for word in words:
        assert word in str(caught.value)


def test_a_missing_file_and_an_unknown_variable_are_explained(tmp_path):
    with pytest.raises(SettingsError, match="No such file"):
        load(environment={}, config=tmp_path / "absent.toml")
    with pytest.raises(SettingsError, match=r"HELIOGRAPH_HTTP_PROT.*did you mean HELIOGRAPH_HTTP_PORT"):
        load(environment={"HELIOGRAPH_HTTP_PROT": "1"})


def test_sections_of_settings_are_immutable():
    with pytest.raises(AttributeError):
        load(environment={}).http.port = 1


@pytest.mark.parametrize(
    ("url", "path"),
    [
        ("", ""),
        ("https://photos.example", ""),
        ("http://photos.example:8080/", ""),
        ("https://example.org/photos", "/photos"),
        ("https://[::1]:8443/a/b-c/", "/a/b-c"),
    ],
)
def test_the_public_url_may_have_a_path(url, path):
    http = load(environment={}, flags=[f"http.public_url={url}"]).http
    assert http.path == path
    assert http.within(f"{path}/people") == "/people" == http.within("/people")
    assert http.within(f"{path}x/people") == f"{path}x/people"


@pytest.mark.parametrize(
    ("typed", "used"),
    [
        (" HTTPS://Example.org/Photos ", "https://example.org/Photos"),
        ("https://example.org:443/photos", "https://example.org/photos"),
        ("http://example.org:443", "http://example.org:443"),
        ("https://[::1]:443/a", "https://[::1]/a"),
        ("https://München.example:8443/a", "https://xn--mnchen-3ya.example:8443/a"),
    ],
)
def test_the_public_url_is_used_as_browsers_write_it(typed, used):
    assert load(environment={}, flags=[f"http.public_url={typed}"]).http.public_url == used


@pytest.mark.parametrize(
    "url",
    [
        *(
            "photos.example",
            "https://\u200b.example",
            "//photos.example",
            "ftp://photos.example",
            "https://",
            "https://a:b",
            "http://[::",
        ),
        *("https://ada@photos.example", "https://a.example/?x=1", "https://a.example/#x"),
        *("https://a.example/f%C3%B6tos", "https://a.example/a//b", "https://a.example/../b"),
        *("https://a.example/a b", "https://a.example/media", "https://a.example/p/photos"),
    ],
)
def test_an_unusable_public_url_is_rejected(url):
    with pytest.raises(SettingsError, match=r"http\.public_url"):
        load(environment={}, flags=[f"http.public_url={url}"])


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-8"])
def test_settings_files_saved_by_common_editors_are_read(tmp_path, encoding):
    file = tmp_path / "node.toml"
    file.write_bytes('[http]\r\nport = 23100\r\n[cluster]\r\nzone = "Büro"\r\n'.encode(encoding))
    found = load(environment={}, config=file)
    assert (found.http.port, found.cluster.zone) == (23100, "Büro")


def test_a_file_in_an_old_character_set_is_rejected_with_the_reason(tmp_path):
    file = tmp_path / "node.toml"
    file.write_bytes('[cluster]\nzone = "Büro"\n'.encode("cp1252"))
    with pytest.raises(SettingsError, match=r"line 2: .*save .* as UTF-8"):
        load(environment={}, config=file)
