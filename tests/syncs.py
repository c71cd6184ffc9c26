"""Leaves written data in the system's cache in all tests but proofs. Only a power cut would show that."""

import os

import lmdb

from storage import file_system_sync

IN_FORCE = "SYNCS_IN_FORCE"  # in the environment, which the nodes that tests start inherit


def switch(is_on):
    os.environ[IN_FORCE] = "1" if is_on else ""


def are_on():
    return bool(os.environ.get(IN_FORCE, True))


def install():
    def skipped(sync):
        return lambda file: sync(file) if are_on() else None

    os.fsync, os.fdatasync = skipped(os.fsync), skipped(os.fdatasync)
    file_system_sync.syncfs = skipped(file_system_sync.syncfs)
    open_environment = lmdb.open
    lmdb.open = lambda *arguments, **options: open_environment(*arguments, sync=are_on(), **options)
