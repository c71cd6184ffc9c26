"""Selects the TIFF files that Pillow is known to decode correctly: those that photo programs usually write.

`tiff.py` reads the others. Its libraries take a new worker 0.1 s to load, while Pillow is loaded already.
"""

import math
from io import BytesIO
from typing import Final

from PIL.ExifTags import Base as Tag
from PIL.TiffImagePlugin import TiffImageFile

from node.images.web_colours import PROFILE, loses_shadows

# Values of tags in TIFF 6.0.
WHITE_IS_ZERO, GREY, RGB, PALETTE, CMYK, YCBCR = 0, 1, 2, 3, 5, 6
UNCOMPRESSED = INTERLEAVED = UNSIGNED = 1
JPEG: Final = 7
THUMBNAIL_OR_MASK: Final = 0b101
BITS: Final = {
    WHITE_IS_ZERO: (1, 8),
    GREY: (1, 8, 16),
    RGB: (8, 16),
    PALETTE: (8,),
    CMYK: (8, 16),
    YCBCR: (8,),
}
# None, fax, LZW, JPEG, ZIP, PackBits, LZMA and Zstandard.
COMPRESSIONS: Final = frozenset((*range(1, 9), 32_771, 32_773, 32_946, 34_925, 50_000))


def open_if_usual(data: bytes) -> TiffImageFile | None:
    """Open a usual file. Returns None for another one, or raises Pillow's errors."""
    picture = TiffImageFile(BytesIO(data))
    tags = picture.tag_v2
    bits, model = max(tags.get(Tag.BitsPerSample, (1,))), tags[Tag.PhotometricInterpretation]
    compression = tags.get(Tag.Compression, UNCOMPRESSED)
    is_interleaved = tags.get(Tag.PlanarConfiguration, INTERLEAVED) == INTERLEAVED
    is_usual = (
        bits in BITS.get(model, ())
        and compression in COMPRESSIONS
        and len(tags.get(Tag.ExtraSamples, ())) <= (1 if model == RGB else 0)
        and set(tags.get(Tag.SampleFormat, (UNSIGNED,))) == {UNSIGNED}
        and not tags.get(Tag.NewSubfileType, 0) & THUMBNAIL_OR_MASK
    )
    if compression == UNCOMPRESSED:
        is_subsampled = model == YCBCR and tags.get(Tag.YCbCrSubSampling, (1, 1)) != (1, 1)
        is_usual = is_usual and is_interleaved and not is_subsampled and _has_all_parts(picture)
    else:  # Pillow passes these to libtiff
        is_usual = is_usual and (is_interleaved or bits == 1 or model == YCBCR or compression == JPEG)
    if is_usual and bits > 8:
        reaches_white = max(tags.get(Tag.MaxSampleValue, (65_535,))) == 65_535
        is_usual = reaches_white and not loses_shadows(picture.info.get(PROFILE, b""))
    return picture if is_usual else None


def _has_all_parts(picture: TiffImageFile) -> bool:
    """Return whether a file lists all of its strips or tiles. Pillow would leave missing ones black."""
    tags = picture.tag_v2
    width, height = tags[Tag.ImageWidth], tags[Tag.ImageLength]
    across = math.ceil(width / tags.get(Tag.TileWidth, width))
    down = math.ceil(height / tags.get(Tag.TileLength, tags.get(Tag.RowsPerStrip, height)))
    offsets = tags.get(Tag.StripOffsets) or tags.get(Tag.TileOffsets, ())
    return all(offsets) and len(offsets) >= int(across * down)
