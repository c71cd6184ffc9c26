"""The cache of photos leaves space to everything else."""

import time
from types import SimpleNamespace

import pytest
from blake3 import blake3

from node.blobs.cache_upkeep import CacheUpkeep
from node.runtime.disk_space import DiskSpaceMonitor, Usage
from node.runtime.settings import Storage
from storage.blob_cache import BlobCache
from storage.blobs import BlobsFull
from storage.directory import DataDirectory

MIB = 1 << 20


def add(cache, number, size):
    data = bytes([number]) * size
    staged = cache.stage(size)
    staged.write(data)
    cache.store(staged, blake3(data).digest(), 1)


def test_the_cache_shrinks_before_a_quota_causes_a_warning(tmp_path):
    with DataDirectory.open(tmp_path, now=time.time()) as directory:
        cache, others = BlobCache(directory.cache), [0]
        settings = Storage(quota_bytes=20 * MIB, reserve_bytes=0)
        monitor = DiskSpaceMonitor(directory, settings, lambda: Usage(others[0] + cache.statistics().bytes))
        upkeep = CacheUpkeep(cache, None, monitor, 10 * MIB, lambda: False)

        def look():
            monitor.look()
            cache.resize(upkeep.limit_bytes())
            monitor.look()

        look()
        assert upkeep.limit_bytes() == 10 * MIB
        for number in range(12):
            add(cache, number, MIB)
        look()
        assert cache.statistics().bytes == 10 * MIB and not monitor.is_short()
        others[0] = 15 * MIB  # two of the twenty MiB must stay free
        look()
        assert cache.statistics().bytes == 3 * MIB and not monitor.is_short()
        others[0] = 19 * MIB
        look()
        assert cache.statistics().bytes == 0 and monitor.is_short()


def test_without_a_setting_the_size_follows_from_the_disk(tmp_path):
    with DataDirectory.open(tmp_path, now=time.time()) as directory:
        monitor = DiskSpaceMonitor(directory, Storage(reserve_bytes=0), lambda: Usage(0))
        monitor.look()
        cache = BlobCache(directory.cache)
        normal, edge = (
            CacheUpkeep(cache, None, monitor, 0, lambda is_edge=is_edge: is_edge) for is_edge in (False, True)
        )
        total, free = monitor.disk.total_bytes, monitor.disk.free_bytes
        assert normal.limit_bytes() == min(total // 10, free)
        assert edge.limit_bytes() == min(total // 2, free)


async def test_a_deleted_photo_is_removed_although_the_disk_is_full_at_first(tmp_path, monkeypatch):
    with DataDirectory.open(tmp_path, now=time.time()) as directory:
        cache = BlobCache(directory.cache)
        cache.resize(10 * MIB)
        add(cache, 1, MIB)
        (file,) = [path for path in directory.cache.rglob("*") if path.is_file()]
        upkeep = CacheUpkeep(cache, SimpleNamespace(reference=lambda digest: None), None, 0, lambda: False)
        upkeep.check_all()

        def full(*_):
            raise BlobsFull("a copy-on-write file system needs space")

        with monkeypatch.context() as patched:
            patched.setattr(cache._files, "unlink", full)
            with pytest.raises(BlobsFull):
                await upkeep._remove_deleted()
        await upkeep._remove_deleted()
        assert not file.exists()
