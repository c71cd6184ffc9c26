"""The worker process without the pool: the frames that it reads and writes, and when it ends."""

import os
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from node.images.jobs import MakeVariants
from node.images.variant_specs import Processed, VariantFile
from node.images.worker_frames import (
    EXIT_HINDERED,
    FRAME_BYTES_MAX,
    Done,
    Limits,
    Ready,
    Refused,
    frame,
    said_in,
)
from tests.node.images.sample_images import sample

ROOT = Path(__file__).resolve().parents[3]


def limits(**changed):
    usual = {
        "parent_pid": os.getpid(),
        "memory_bytes": 2**30,
        "cpu_s": 5,
        "open_files": 32,
        "file_bytes": 2**20,
        "nice": 1,
        "policy": os.SCHED_OTHER,
    }
    return msgspec.json.encode(Limits(**(usual | changed))).decode()


def run(sent, **changed):
    command = [sys.executable, "-m", "node.worker", limits(**changed)]
    return subprocess.run(command, input=sent, capture_output=True, cwd=ROOT, timeout=30, check=False)


@pytest.mark.parametrize(
    "answer",
    [
        Ready(),
        Refused("no image", 0.25),
        Done(
            Processed(
                4,
                3,
                "image/png",
                "L",
                (VariantFile("small", "webp", 4, 3, Path("/x"), 9, b"d" * 32),),
                ("y",),
            ),
            1.5,
        ),
    ],
)
def test_a_response_can_be_encoded_and_decoded(answer):
    data = frame(answer)
    assert int.from_bytes(data[:4], "big") == len(data) - 4
    assert said_in(data[4:], MakeVariants.RESULT) == answer


def test_a_response_that_is_too_long_is_not_sent():
    with pytest.raises(ValueError, match="at most"):
        frame(Refused("x" * FRAME_BYTES_MAX, 0.0))


@pytest.mark.parametrize("body", [b"", b"\xc1", b"\x80", msgspec.msgpack.encode({"type": "else"})])
def test_invalid_responses_are_rejected(body):
    with pytest.raises(msgspec.DecodeError):
        said_in(body, MakeVariants.RESULT)


@pytest.mark.slow
def test_jobs_are_processed_in_order_until_the_input_ends(tmp_path):
    (tmp_path / "good").write_bytes(sample("webp"))
    (tmp_path / "bad").write_bytes(b"no image")
    jobs = [MakeVariants(tmp_path / name, tmp_path) for name in ("good", "bad", "good")]
    ended = run(b"".join(map(frame, jobs)))
    assert (ended.returncode, ended.stderr) == (0, b"")
    answers, rest = [], ended.stdout
    while rest:
        size = 4 + int.from_bytes(rest[:4], "big")
        answers.append(said_in(rest[4:size], MakeVariants.RESULT))
        rest = rest[size:]
    assert [type(answer) for answer in answers] == [Ready, Done, Refused, Done]


@pytest.mark.slow
def test_an_operating_system_error_ends_the_worker_with_its_own_exit_status(tmp_path):
    (tmp_path / "good").write_bytes(sample("webp"))
    into = tmp_path / "is a file"
    into.touch()
    ended = run(frame(MakeVariants(tmp_path / "good", into)))
    assert ended.returncode == EXIT_HINDERED
    assert ended.stderr.splitlines()[-1].startswith(b"NotADirectoryError")


@pytest.mark.slow
def test_the_worker_ends_when_its_input_is_closed():
    assert (run(b"").returncode, run(b"").stdout) == (0, b"")
    assert run(b"\x00\x00").returncode == 0


def test_the_worker_ends_at_once_if_its_parent_process_has_changed(tmp_path):
    (tmp_path / "good").write_bytes(sample("webp"))
    ended = run(frame(MakeVariants(tmp_path / "good", tmp_path)), parent_pid=1)
    assert (ended.returncode, ended.stdout) == (0, b"")
    assert len(list(tmp_path.iterdir())) == 1


@pytest.mark.parametrize(
    ("sent", "said"),
    [
        (b"\xff\xff\xff\xff", b"ValueError"),
        (b"\x00\x00\x00\x01\xc1", b"DecodeError"),
        (b"GET / HTTP/1.1", b"at most"),
    ],
)
def test_invalid_input_ends_the_worker_with_an_error(sent, said):
    ended = run(sent)
    assert ended.returncode == 1
    assert ended.stdout == b""
    assert said in ended.stderr.splitlines()[-1]


@pytest.mark.slow
def test_the_node_loads_no_image_codecs():
    program = (
        "import sys, node.images.worker_pool, node.images.probe; "
        "print([m for m in ('PIL', 'pillow_heif', 'blurhash') if m in sys.modules])"
    )
    ended = subprocess.run([sys.executable, "-c", program], capture_output=True, cwd=ROOT, check=True)
    assert ended.stdout.strip() == b"[]"
