"""Encrypted files: data of every size can be decrypted, and removed, moved, repeated or exchanged chunks are
detected."""

import os
from io import BytesIO, FileIO

import pytest

from node.operations.backups.encrypted_files import (
    CHUNK_BYTES,
    HEADER_BYTES,
    TAG_BYTES,
    Encryptor,
    FileRejected,
    decrypted,
    encrypted_size,
    find_damage,
)

KEY = bytes(range(32))
SEALED = CHUNK_BYTES + TAG_BYTES


def encrypt(path, data, label="backup/file", step=100_000):
    out = BytesIO()
    encryptor = Encryptor(KEY, label, out.write)
    for place in range(0, len(data), step):
        encryptor.add(data[place : place + step])
    encryptor.finish()
    path.write_bytes(out.getvalue())
    return out.getvalue()


def read(path, key=KEY, label="backup/file"):
    with FileIO(path) as file:
        return b"".join(decrypted(file, key, label))


@pytest.mark.parametrize("size", [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES])
def test_data_of_every_size_can_be_decrypted(tmp_path, size):
    data = os.urandom(size)
    assert len(encrypt(tmp_path / "file", data)) == encrypted_size(size)
    assert read(tmp_path / "file") == data
    with FileIO(tmp_path / "file") as file:
        assert find_damage(file) == ""


def test_the_same_bytes_are_encrypted_differently_each_time(tmp_path):
    assert (
        encrypt(tmp_path / "file", b"same")[HEADER_BYTES:]
        != encrypt(tmp_path / "file", b"same")[HEADER_BYTES:]
    )


def test_changed_files_are_rejected(tmp_path):
    path = tmp_path / "file"
    whole = encrypt(path, os.urandom(3 * CHUNK_BYTES))
    head, body, tail = whole[:HEADER_BYTES], whole[HEADER_BYTES:-32], whole[-32:]
    first, second, third = (body[place : place + SEALED] for place in range(0, len(body), SEALED))
    forged = [
        *(b"", whole[:10], whole[:-33], head + tail, head + first + second + tail, head + first + tail),
        *(head + second + first + third + tail, head + first + first + third + tail),
        *(head + body + third + tail, head + first + second + third[:-1] + tail, b"x" + whole[1:]),
        whole[:20] + bytes((whole[20] ^ 1,)) + whole[21:],
    ]
    for data in forged:
        path.write_bytes(data)
        with pytest.raises(FileRejected):
            read(path)
    path.write_bytes(whole)
    for key, label in ((bytes(32), "backup/file"), (KEY, "backup/other"), (KEY, "other/file")):
        with pytest.raises(FileRejected):
            read(path, key, label)
