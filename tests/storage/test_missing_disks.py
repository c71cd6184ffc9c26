"""Folders whose disks are not mounted."""

from storage import file_system_type
from storage.missing_disks import listed_but_unmounted, probably_unmounted


def test_fstab_and_empty_mount_points(tmp_path, monkeypatch):
    disk, fstab, mounts = tmp_path / "disk", tmp_path / "fstab", tmp_path / "mounts"
    disk.mkdir()
    (tmp_path / "link").symlink_to(disk)
    monkeypatch.setattr(file_system_type, "MOUNTS", mounts)

    def mount(*points):
        mounts.write_text("".join(f"1 1 8:1 / {point} rw - ext4 /dev/sda rw\n" for point in ("/", *points)))

    mount()
    fstab.write_text(f"/dev/sda / ext4\n/dev/sdc none swap\n#/dev/sdb {disk} ext4\n")
    assert (
        listed_but_unmounted(disk / "a/b", fstab) is None and probably_unmounted(disk / "a/b", fstab) == disk
    )
    assert probably_unmounted(disk, fstab) is probably_unmounted(tmp_path / "new/folder", fstab) is None
    fstab.write_text(f"/dev/sdb {disk} ext4 noauto\n")
    assert listed_but_unmounted(disk, fstab) == listed_but_unmounted(tmp_path / "link/a", fstab) == disk
    mount(disk)
    assert probably_unmounted(disk / "a", fstab) is None
    mount(disk / "a")  # as the service sees a disk below /home
    assert listed_but_unmounted(disk / "a", fstab) is None
