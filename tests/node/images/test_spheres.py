"""The original of a 360° photo keeps its projection, and nothing about its place."""

import pytest
from PIL import Image

from node.images import exif, probe, xmp
from node.images.derived import FULL, make_derived
from node.images.metadata.blocks import read_metadata
from node.social.records import PhotoEdit
from tests.node.images.test_capture_times import CONTAINERS
from tests.node.images.test_metadata import packet
from tests.node.images.test_more_formats import saved

SPACE = xmp.PREFIXES[xmp.SPHERE]
KEPT = {
    "ProjectionType": "equirectangular", "UsePanoramaViewer": "True", "FullPanoWidthPixels": "1200",
    "FullPanoHeightPixels": "600", "CroppedAreaTopPixels": "-10", "PoseRollDegrees": "1.5",
}  # fmt: skip
PRIVATE = {
    "PoseHeadingDegrees": "271.5", "InitialViewHeadingDegrees": "90", "FirstPhotoDate": "2024-05-17",
    "StitchingSoftware": "Stitcher", "CroppedAreaLeftPixels": "Kiel",
}  # fmt: skip
PLACE = f'xmlns:g="{SPACE}" exif:GPSLatitude="12,34.567N" dc:creator="Ada" '
AS_ATTRIBUTES = packet(PLACE + " ".join(f'g:{name}="{text}"' for name, text in (KEPT | PRIVATE).items()))
AS_ELEMENTS = packet(
    PLACE, inner="".join(f"<g:{name}>{text}</g:{name}>" for name, text in (KEPT | PRIVATE).items())
)


def for_others(folder, data, edit=None):
    """Return the XMP of the original that others get."""
    (folder / "source").write_bytes(data)
    make_derived(folder / "source", folder, ("original",), edit=edit)
    clean = (folder / "original").read_bytes()
    assert not any(text in clean for text in (b"GPS", b"Heading", b"Stitcher", b"2024-05", b"Kiel"))
    return {
        name.removeprefix(f"{{{SPACE}}}"): texts[0]
        for name, texts in read_metadata(clean, probe.sniff(clean)).properties.items()
    }


@pytest.mark.parametrize("text", [AS_ATTRIBUTES, AS_ELEMENTS], ids=["attributes", "elements"])
@pytest.mark.parametrize("name", CONTAINERS)
def test_every_format_keeps_the_projection(tmp_path, name, text):
    assert for_others(tmp_path, CONTAINERS[name](text)) == KEPT


@pytest.mark.parametrize("name", ["jpeg", "webp"])
def test_credits_keep_the_projection_and_a_crop_removes_it(tmp_path, name):
    data = CONTAINERS[name](b'<x:xmpmeta xmlns:x="adobe:ns:meta/">' + AS_ELEMENTS + b"</x:xmpmeta>")
    assert for_others(tmp_path, data, PhotoEdit(credits=True)) == KEPT | {f"{{{xmp.DC}}}creator": "Ada"}
    assert for_others(tmp_path, data, PhotoEdit(crop=(0, 0, 5000, 5000))) == {}


def test_sizes_shrink_with_the_picture(tmp_path):
    data = saved(Image.new("RGB", (2 * FULL.edge, 4)), "TIFF", tiffinfo={exif.XMP: AS_ELEMENTS})
    halved = {"FullPanoWidthPixels": "600", "FullPanoHeightPixels": "300", "CroppedAreaTopPixels": "-5"}
    assert for_others(tmp_path, data) == KEPT | halved
