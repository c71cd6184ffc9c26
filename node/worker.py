"""The process in which images are decoded: `python -m node.worker LIMITS`.

Hostile bytes may crash a decoder, so it gets a process of its own. This process is started afresh (not
forked: the node has LMDB open), sets its own limits before it imports a codec, reads jobs from its standard
input and answers on its standard output, and ends with its parent. It works in one thread, one job at a time;
`images/worker_pool.py` is the other end.

Before its first answer the worker reports that it is ready: no image can have caused an earlier end. Any
exception except ImageRefused ends the process: the pool reads its exit status and the last line of its
standard error.
"""

import ctypes
import errno
import math
import os
import resource
import select
import signal
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

import msgspec

from node.features.checks.jobs import CheckJob, CheckResult, Classify, IndexHashes, ReadHashes
from node.features.picture_search.jobs import (
    Encoded,
    EncodePicture,
    EncodeText,
    PictureJob,
    Scanned,
    ScanVectors,
)
from node.features.video.jobs import (
    CopySegment,
    CopyStreams,
    EncodePiece,
    InspectVideo,
    MakePlain,
    MakePreview,
    PlanSegments,
    VideoJob,
    VideoResult,
)
from node.images.jobs import Job, MakeDerived, MakeLogo, MakeLoop, MakeOutline, MakeVariants, Result
from node.images.variant_specs import ImageRefused
from node.images.worker_frames import (
    EXIT_HINDERED,
    EXIT_MEMORY,
    FRAME_BYTES_MAX,
    LENGTH_BYTES,
    Answer,
    Done,
    Limits,
    Ready,
    Refused,
    frame,
    path_from_wire,
)
from node.runtime.scheduling import set_policy

OOM_SCORE = b"1000"  # if the machine runs out of memory, the kernel kills a worker and never the node
NEXT_JOB_S = 0.1  # A job that follows within this time uses the same memory, without page faults.
PR_SET_PDEATHSIG = 1  # linux/prctl.h
PR_SET_NO_NEW_PRIVS = 38


AnyJob = Job | VideoJob | CheckJob | PictureJob


_job_decoder: msgspec.msgpack.Decoder[AnyJob] = msgspec.msgpack.Decoder(AnyJob, dec_hook=path_from_wire)


def confine(limits: Limits) -> None:
    """Set this process's limits permanently. Raises OSError if the system refuses them."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), "prctl(PR_SET_PDEATHSIG)")
    # A process taken over by an image cannot start a program with more rights than it has.
    if libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), "prctl(PR_SET_NO_NEW_PRIVS)")
    if os.getppid() != limits.parent_pid:  # the parent died before the line above
        raise SystemExit(0)
    for what, limit in (
        (resource.RLIMIT_AS, limits.memory_bytes),
        (resource.RLIMIT_NOFILE, limits.open_files),
        (resource.RLIMIT_FSIZE, limits.file_bytes),
        (resource.RLIMIT_CORE, 0),
    ):
        resource.setrlimit(what, (limit, limit))
    os.nice(limits.nice)
    set_policy(limits.policy)
    Path("/proc/self/oom_score_adj").write_bytes(OOM_SCORE)


def renew_cpu(cpu_s: int) -> None:
    """Allow `cpu_s` more seconds of CPU from now; SIGXCPU then ends the process. The clock counts whole
    seconds."""
    _, hard = resource.getrlimit(resource.RLIMIT_CPU)
    resource.setrlimit(resource.RLIMIT_CPU, (math.ceil(_cpu_used()) + cpu_s, hard))


def function_of(job: AnyJob) -> Callable[[], Result | VideoResult | CheckResult | Encoded | Scanned]:
    """The function that carries out a job. It is imported here because a worker without a job should stay
    small, and the node imports this module too."""
    match job:
        case MakeVariants(source, into, focus, lists, edit):
            from node.images.variants import make_variants

            return partial(make_variants, source, into, focus, lists, edit)
        case MakeDerived(source, into, names, focus, edit):
            from node.images.derived import make_derived

            return partial(make_derived, source, into, names, focus, edit)
        case MakeLogo(source, into):
            from node.images.logos import make_logo

            return partial(make_logo, source, into)
        case MakeOutline(source):
            from node.images.outlines import make_outline

            return partial(make_outline, source)
        case MakeLoop():
            from node.features.video.loops import make_loop

            return partial(make_loop, job)
        case InspectVideo():
            from node.features.video.inspection import inspect

            return partial(inspect, job)
        case MakePreview():
            from node.features.video.inspection import make_preview

            return partial(make_preview, job)
        case CopyStreams():
            from node.features.video.repackager import copy_streams

            return partial(copy_streams, job)
        case PlanSegments():
            from node.features.video.segments import plan_segments

            return partial(plan_segments, job)
        case CopySegment():
            from node.features.video.segments import copy_segment

            return partial(copy_segment, job)
        case EncodePiece():
            from node.features.video.encoder import encode_piece

            return partial(encode_piece, job)
        case MakePlain():
            from node.features.video.repackager import make_plain

            return partial(make_plain, job)
        case ReadHashes():
            from node.features.checks.list_worker import read_hashes

            return partial(read_hashes, job)
        case IndexHashes():
            from node.features.checks.list_worker import index_hashes

            return partial(index_hashes, job)
        case Classify():
            from node.features.checks.model_worker import classify

            return partial(classify, job)
        case EncodePicture():
            from node.features.picture_search.vector_worker import encode_picture

            return partial(encode_picture, job)
        case EncodeText():
            from node.features.picture_search.vector_worker import encode_text

            return partial(encode_text, job)
        case ScanVectors():
            from node.features.picture_search.scan_worker import scan_vectors

            return partial(scan_vectors, job)


def work(jobs: int, answers: int, cpu_s: int) -> int:
    """Answer the jobs from the descriptor `jobs` until it ends; return the exit status."""
    trim = ctypes.CDLL(None).malloc_trim
    is_ready = False
    while body := _read_frame(jobs):
        carry_out = function_of(_job_decoder.decode(body))
        if not is_ready:
            _write_all(answers, frame(Ready()))
            is_ready = True
        renew_cpu(cpu_s)
        before = _cpu_used()
        answer: Answer
        try:
            result = carry_out()
        except ImageRefused as refusal:
            answer = Refused(refusal.reason, _cpu_used() - before)
        except MemoryError:
            return EXIT_MEMORY
        except (ImportError, OSError) as error:
            if isinstance(error, OSError) and error.errno in (None, errno.EFBIG):
                raise  # a codec's own message; a variant above the limit
            print(f"{type(error).__name__}: {error}", file=sys.stderr)
            return EXIT_HINDERED
        else:
            answer = Done(result, _cpu_used() - before)
        _write_all(answers, frame(answer))
        if not select.select([jobs], [], [], NEXT_JOB_S)[0]:
            trim(0)  # gives the pixels' memory back to the system while the worker waits
    return 0


def main(arguments: list[str]) -> int:
    """Run as a worker; `arguments` is one: the Limits as JSON. Returns the exit status."""
    limits = msgspec.json.decode(arguments[0], type=Limits)
    confine(limits)
    # The answers get a descriptor of their own, so that a codec that prints cannot write answers.
    answers = os.dup(1)
    os.dup2(2, 1)
    return work(0, answers, limits.cpu_s)


def _cpu_used() -> float:
    usage = resource.getrusage(resource.RUSAGE_SELF)
    return usage.ru_utime + usage.ru_stime


def _read_frame(source: int) -> bytes:
    """The next frame's body, empty when the other end has closed. Raises ValueError when the frame is too
    long."""
    head = _read_exactly(source, LENGTH_BYTES)
    size = int.from_bytes(head, "big")
    if size > FRAME_BYTES_MAX:
        raise ValueError(f"a frame of {size} bytes; at most {FRAME_BYTES_MAX}")
    return _read_exactly(source, size) if head else b""


def _read_exactly(source: int, size: int) -> bytes:
    """`size` bytes, or none if the other end closed first."""
    parts = bytearray()
    while len(parts) < size:
        part = os.read(source, size - len(parts))
        if not part:
            return b""
        parts += part
    return bytes(parts)


def _write_all(target: int, data: bytes) -> None:
    view = memoryview(data)
    while view:
        view = view[os.write(target, view) :]


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
