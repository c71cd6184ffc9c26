"""The doctor reads the state of the kernel's clock, also in the service, and does not guess it."""

import ctypes
import platform
import re
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

from node.operations.admin.findings import is_clock_synchronised
from node.operations.maintenance.diagnosis import check_clock
from tests.test_packaging import UNIT, settings_of

CLOCK_ADJTIME = {"x86_64": 305, "aarch64": 266}  # the system call behind glibc's adjtimex
SET_SECCOMP, SET_NO_NEW_PRIVS, MODE_FILTER = 22, 38, 2  # prctl(2)
LOAD_NUMBER, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
REFUSE, ALLOW = 0x0005_0001, 0x7FFF_0000  # seccomp(2); the first gives EPERM


def refuse_in_this_thread():
    steps = [
        (LOAD_NUMBER, 0, 0, 0),
        (JUMP_IF_EQUAL, 0, 1, CLOCK_ADJTIME[platform.machine()]),
        (RETURN, 0, 0, REFUSE),
        (RETURN, 0, 0, ALLOW),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    prctl, long = ctypes.CDLL(None).prctl, ctypes.c_ulong
    assert prctl(SET_NO_NEW_PRIVS, long(1), long(0), long(0), long(0)) == 0
    assert prctl(SET_SECCOMP, long(MODE_FILTER), struct.pack("HP", len(steps), ctypes.addressof(code))) == 0


@pytest.mark.skipif(platform.machine() not in CLOCK_ADJTIME, reason="needs x86-64 or ARM64")
def test_a_clock_whose_state_cannot_be_read_is_not_called_synchronised():
    with ThreadPoolExecutor(1, initializer=refuse_in_this_thread) as sandbox:
        state = sandbox.submit(is_clock_synchronised).result()
    assert state is None
    assert check_clock(None, is_synchronised=state) is None
    assert not check_clock("this node's clock is 90 s behind", is_synchronised=state).ok


def test_the_service_can_read_the_clock_but_not_set_it():
    unit, filters = settings_of(UNIT), re.findall(r"(?m)^SystemCallFilter=(.*)$", UNIT.read_text())
    assert filters[-2:] == ["~@privileged", "adjtimex clock_adjtime"] and "ProtectClock" not in unit
    assert unit["CapabilityBoundingSet"] == "CAP_NET_BIND_SERVICE" and unit["PrivateDevices"] == "yes"
