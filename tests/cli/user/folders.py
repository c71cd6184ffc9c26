"""Trees of folders as people have them."""

from tests.node.features.video.sample_videos import video
from tests.node.node_fixture import picture

IDENTIFIER = "0A1B2C3D-0000-4000-8000-000000000022"


def folder_with(folder, files):
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)
    return folder


def files_in(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def live_export(tmp_path):
    """Return a folder, the names of its photos and videos, and those of the clips of its Live Photos."""

    def film(name, seconds, flags="use_metadata_tags", **more):
        more["container_options"] = {"movflags": flags}
        path = video(tmp_path / name, (32, 32), seconds, 2, sound=None, **more)
        return path.read_bytes()

    mark = {"com.apple.quicktime.content.identifier": IDENTIFIER}
    short, marked = film("a.mp4", 2), film("b.mov", 3, metadata=mark)
    other = marked.replace(IDENTIFIER[:8].encode(), b"FFFFFFFF")
    photos = dict.fromkeys(
        (*(f"IMG_{number}.HEIC" for number in range(1, 9)), "a.jpg", "b.jpg", "c.jpg", "PXL_1.MP.jpg"),
        picture(),
    ) | {"Renamed.jpg": picture() + IDENTIFIER.encode(), "Galaxy.jpg": picture() + b"MotionPhoto"}
    photos |= dict.fromkeys(("IMG_1(1).HEIC", "IMG_20 (2).HEIC", "IMG_E21.HEIC", "IMG_E22.HEIC"), picture())
    clips = {
        "IMG_1_HEVC.MOV": other, "IMG_2.MP4": short, "IMG_3.HEIC.mov": short, "IMG_4(1).MP4": other,
        "a_3.mov": other, "b-live.mov": short, "PXL_1.MP": short, "Galaxy.mp4": short, "Moving.mov": marked,
        "IMG_1_HEVC(1).MOV": short, "IMG_20_HEVC (2).MOV": other, "IMG_21.MOV": short,
    }  # fmt: skip
    videos = {
        "IMG_5.mp4": film("c.mp4", 40), "IMG_6.mov": film("d.mov", 40, metadata=mark),
        "IMG_7.mp4": film("e.mp4", 40, "frag_keyframe+empty_moov"), "IMG_8_goal.mp4": short,
        "IMG_10.MOV": other, "c.mp4": short, "IMG_1_goal(1).mp4": short, "IMG_22.mp4": film("f.mp4", 40),
    }  # fmt: skip
    return folder_with(tmp_path / "export", photos | clips | videos), sorted(photos | videos), sorted(clips)
