"""A file whose status cannot be read never counts as missing."""

import errno
import os
from contextlib import closing, contextmanager

import pytest

from storage import presence
from storage.shard import Shard


@contextmanager
def failing_status(path, code=errno.EIO):
    """Let `stat` fail for all below `path`. A permission would not stop root."""
    real = os.stat

    def stat(asked, **options):
        if str(asked).startswith(f"{path}/"):
            raise OSError(code, os.strerror(code))
        return real(asked, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "stat", stat)
        yield


def test_only_what_is_missing_is_absent(tmp_path):
    file, link = tmp_path / "a.log", tmp_path / "link"
    file.touch()
    link.symlink_to(link)
    assert presence.is_file(file) and presence.is_dir(tmp_path) and presence.is_symlink(link)
    assert not any(map(presence.exists, (tmp_path / "none", file / "below", link, tmp_path / "\0")))
    assert presence.has_match(tmp_path, "*.log") and not presence.has_match(tmp_path / "none", "*")
    with failing_status(tmp_path, errno.EACCES), pytest.raises(PermissionError):
        presence.exists(file)


def test_an_error_of_the_disk_does_not_replace_a_shard_with_an_empty_one(tmp_path):
    with closing(Shard(tmp_path / "shard")):
        before = (tmp_path / "shard/data.mdb").stat().st_ino
    with failing_status(tmp_path / "shard"), pytest.raises(OSError, match="Input/output"):
        Shard(tmp_path / "shard")
    assert (tmp_path / "shard/data.mdb").stat().st_ino == before
