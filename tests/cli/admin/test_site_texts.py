"""The texts of a site come from files as office programs save them."""

import pytest

from cli.admin.site import read_text
from cli.client.output import Failure

TEXT = "§ 1 Höflich sein\n\n§ 2 Grüßen"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_plain_text(tmp_path, encoding):
    (tmp_path / "rules.txt").write_bytes((TEXT + "\n").replace("\n", "\r\n").encode(encoding))
    assert read_text(tmp_path / "rules.txt") == TEXT


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (TEXT.encode("cp1252"), "line 1: byte 0xA7 is not UTF-8. The text seems to be in an older"),
        (b"{\\rtf1\\ansi Be kind.}", "save it as plain text"), (b"PK\x03\x04", "save it as plain text"),
    ],
)  # fmt: skip
def test_other_files_are_rejected_with_the_reason(tmp_path, data, reason):
    (tmp_path / "rules.txt").write_bytes(data)
    with pytest.raises(Failure) as failure:
        read_text(tmp_path / "rules.txt")
    assert reason in failure.value.message
