"""Decodes the layouts of TIFF that Pillow cannot read, or reads wrongly (TIFF 6.0 and BigTIFF).

tifffile returns the stored numbers. This module gives them their meaning, or names the property that is not
supported. Runs in worker processes only, and is imported on demand.
"""

import logging
import math
import re
from collections.abc import Iterator
from functools import partial
from io import BytesIO
from itertools import islice
from typing import Any, Final

import numpy as np
from PIL import Image
from tifffile import COMPRESSION, EXTRASAMPLE, PHOTOMETRIC, SAMPLEFORMAT, TiffFile, TiffPage

from node.images.colour import D50, DISPLAY_P3, Colours, from_xyz, icc_profile
from node.images.deep_samples import WHITE, Samples, check_range, reduced, sixteen_bits
from node.images.probe import TIFF
from node.images.variant_specs import ImageRefused

# Of the uncompressed picture: 100 megapixels of RGB with 16 bits. A single strip is in memory twice.
SAMPLE_BYTES_MAX: Final = 600_000_000
SEGMENTS_MAX: Final = 200_000  # strips or tiles; a strip for each row and channel makes some 50,000
READ_BYTES: Final = 4 << 20  # of compressed strips at a time
PAGES_MAX: Final = 8  # among which the picture is searched
SENSOR_BITS: Final = {1023: 10, 4095: 12, 16_383: 14}  # by MaxSampleValue, of scans that are stored in 16
MODES: Final[dict[int, str]] = {
    PHOTOMETRIC.MINISWHITE: "L",
    PHOTOMETRIC.MINISBLACK: "L",
    PHOTOMETRIC.RGB: "RGB",
    PHOTOMETRIC.PALETTE: "P",
    PHOTOMETRIC.SEPARATED: "CMYK",
    PHOTOMETRIC.CIELAB: "LAB",
    PHOTOMETRIC.ICCLAB: "LAB",
}
# Those that photo programs write. The library has many more codecs, which untrusted files must not reach.
COMPRESSIONS: Final = frozenset(
    (
        *(COMPRESSION.NONE, COMPRESSION.LZW, COMPRESSION.PACKBITS, COMPRESSION.ADOBE_DEFLATE),
        *(COMPRESSION.DEFLATE, COMPRESSION.LZMA, COMPRESSION.ZSTD, COMPRESSION.JPEG, COMPRESSION.WEBP),
    )
)
LINEAR_P3: Final = Colours(DISPLAY_P3, "gamma", 1.0)
ALPHA: Final = (EXTRASAMPLE.ASSOCALPHA, EXTRASAMPLE.UNASSALPHA)


def _refuse_truncated(record: logging.LogRecord) -> bool:
    """Raise EOFError when tifffile fills up a short strip or tile with black, which it tells only its log.
    Its other remarks are about metadata, which is discarded anyway."""
    if re.search(r" truncated (strip|tile) ", record.getMessage()):
        raise EOFError("a part of the picture data is missing")
    return False


logging.getLogger("tifffile").setLevel(logging.ERROR)
logging.getLogger("tifffile").addFilter(_refuse_truncated)


def main_page(data: bytes) -> TiffPage:
    """Return the first page that is neither a thumbnail nor a mask, or else the first."""
    # Without the extensions of microscopes, some of which read all pages or open other files.
    file = TiffFile(BytesIO(data), is_ome=False, is_lsm=False, is_ndpi=False, is_scanimage=False)
    if not file.pages:
        raise EOFError("its directory is missing")
    return next((page for page in _pages(file) if not (page.is_reduced or page.is_mask)), file.pages.first)


def _pages(file: TiffFile) -> Iterator[TiffPage]:
    for page in islice(file.pages, PAGES_MAX):
        yield page.aspage()
        yield from (child.aspage() for child in islice(page.pages or (), PAGES_MAX))


def decode_page(page: TiffPage) -> tuple[Image.Image, bytes, int]:
    """Return the picture as it is stored, its ICC profile and its orientation.

    Raises ImageRefused for a sound file that is not supported, and a decoder's errors for a damaged one.
    """
    if unsupported := _unsupported(page):
        raise ImageRefused(
            f"This TIFF image has {unsupported}, which is not supported; "
            "export it as RGB with integers of 8 or 16 bits, and ZIP or no compression."
        )
    _check_size(page)
    stored = page.asarray(squeeze=False, maxworkers=1, buffersize=READ_BYTES)[:, 0]
    samples = stored[0] if len(stored) == 1 else np.moveaxis(stored[..., 0], 0, -1)
    mode = _mode(page)
    check_range(TIFF, samples[..., : Image.getmodebands(mode)])
    profile, orientation = _inherited(page, "InterColorProfile"), _inherited(page, "Orientation")
    profile = icc_profile(LINEAR_P3) if mode == "LAB" else profile if isinstance(profile, bytes) else b""
    mode = "RGB" if mode in ("P", "LAB") else mode
    mode += "A" if _alpha(page) and mode != "CMYK" else ""
    picture, profile = reduced(samples, mode, profile, partial(_channels, page, _bits(page, samples)))
    return picture, profile, int(orientation) if orientation in range(1, 9) else 1


def _inherited(page: TiffPage, tag: str) -> Any:
    """Return the value of a tag, which some files have only in the thumbnail on their first page."""
    return page.tags.valueof(tag) or page.parent.pages.first.tags.valueof(tag)


def _mode(page: TiffPage) -> str:
    """Return Pillow's name for the decoded colours; "" if they are not supported."""
    if page.photometric == PHOTOMETRIC.YCBCR and page.compression == COMPRESSION.JPEG:
        return "RGB" if page.shaped[-1] == 3 else ""  # the codec converts them
    if "PhotometricInterpretation" not in page.tags:
        return "RGB" if page.samplesperpixel >= 3 else "L"
    return MODES.get(page.photometric, "")


def _unsupported(page: TiffPage) -> str:
    """Return the property for which a page cannot be published; "" if it can."""
    mode, bits = _mode(page), page.bitspersample
    if page.compression not in COMPRESSIONS:
        return f"the compression {getattr(page.compression, 'name', page.compression)}"
    if not mode and page.is_subsampled:
        return "subsampled YCbCr with this compression"
    if not mode or (mode == "LAB" and bits not in (8, 16)):
        return f"the colour model {getattr(page.photometric, 'name', page.photometric)} with {bits} bits"
    if mode == "CMYK" and (page.tags.valueof("InkSet", 1) != 1 or page.samplesperpixel < 4):
        return "other inks than CMYK"
    if page.samplesperpixel < Image.getmodebands(mode):
        return f"only {page.samplesperpixel} of the channels of {mode}"
    if np.ndim(bits):
        return "channels with different numbers of bits"
    if page.sampleformat == SAMPLEFORMAT.INT:
        return f"signed numbers of {bits} bits"
    if page.dtype is None or bits == 24 or page.dtype.kind not in ("f" if bits > 16 else "buf"):
        return f"{bits} bits per colour"
    if page.dtype.kind == "f" and not _inherited(page, "InterColorProfile"):
        # Some programs mean linear light, and others sRGB.
        return f"floating-point numbers of {bits} bits without a colour profile"
    return ""


def _check_size(page: TiffPage) -> None:
    count = math.prod(page.chunked)
    sample_count = max(page.size, math.prod(page.chunks))  # a tile may be larger than the picture
    if sample_count * np.dtype(page.dtype).itemsize > SAMPLE_BYTES_MAX:
        raise ImageRefused(
            f"This TIFF image has more than {SAMPLE_BYTES_MAX // 1_000_000} MB without compression, "
            "which is the limit; export it smaller or with fewer bits."
        )
    if count > SEGMENTS_MAX:
        raise ImageRefused(f"This TIFF image has more than {SEGMENTS_MAX} strips or tiles; export it again.")
    # The library fills in zeros for those that are missing.
    segments = list(zip(page.dataoffsets[:count], page.databytecounts, strict=False))
    end = page.parent.filehandle.size
    if len(segments) < count or not all(0 < at < at + size <= end for at, size in segments):
        raise EOFError("a part of the picture data is missing")


def _alpha(page: TiffPage) -> tuple[int, bool] | None:
    """Return the channel of transparency, and whether the colours are multiplied by it. Other extra channels
    are selections, or a scanner's infrared."""
    first = Image.getmodebands(_mode(page))
    is_undeclared = not page.extrasamples and page.samplesperpixel == first + 1
    extras = (EXTRASAMPLE.UNASSALPHA,) if is_undeclared else page.extrasamples
    for channel, extra in zip(range(first, page.samplesperpixel), extras, strict=False):
        if extra in ALPHA:
            return channel, extra == EXTRASAMPLE.ASSOCALPHA
    return None


def _bits(page: TiffPage, samples: Samples) -> int:
    """Return the bits that reach white. Programs that scale the samples may keep a scanner's maximum."""
    maximum = np.max(page.tags.valueof("MaxSampleValue", WHITE))
    is_unscaled = page.bitspersample == 16 and maximum in SENSOR_BITS and samples.max() <= maximum
    return SENSOR_BITS[maximum] if is_unscaled else page.bitspersample


def _channels(page: TiffPage, bits: int, band: Samples) -> Samples:
    """Convert stored rows to grey or RGB with their transparency, or to CMYK on white paper, in 16 bits."""
    mode = _mode(page)
    if mode == "P":
        colours = np.asarray(page.colormap).T[band[..., 0].astype(np.intp)]
    elif mode == "LAB":
        colours = _of_lab(page, band)
    else:
        colours = sixteen_bits(band[..., : Image.getmodebands(mode)], bits)
    alpha: tuple[Samples, ...] = ()
    if (transparency := _alpha(page)) is not None:
        channel, is_multiplied = transparency
        alpha = (sixteen_bits(band[..., channel : channel + 1], bits),)
        if mode == "CMYK":
            on_paper: Samples = colours if is_multiplied else (colours * (alpha[0] / WHITE)).astype(np.uint16)
            return on_paper
        if is_multiplied and alpha[0].min() < WHITE:
            colours = sixteen_bits(colours / np.maximum(alpha[0], np.float32(1)), bits)
    if page.tags.valueof("PhotometricInterpretation") == PHOTOMETRIC.MINISWHITE:
        colours = WHITE - colours
    return np.dstack((colours, *alpha)) if alpha else colours


def _of_lab(page: TiffPage, band: Samples) -> Samples:
    """Convert L*a*b* to LINEAR_P3."""
    is_signed, white = page.photometric == PHOTOMETRIC.CIELAB, D50
    if len(point := page.tags.valueof("WhitePoint", ())) == 4 and all(point):  # two fractions
        white_x, white_y = point[0] / point[1], point[2] / point[3]
        white = white_x / white_y, 1.0, (1 - white_x - white_y) / white_y
    middle = 1 << (8 * band.itemsize - 1)
    y = (band[..., 0] * np.float32(100 / (2 * middle - 1)) + 16) / 116
    a, b = ((band[..., at] ^ middle * is_signed) * np.float32(128 / middle) - 128 for at in (1, 2))
    roots = np.dstack((y + a / 500, y, y - b / 200))
    xyz = np.where(roots > 6 / 29, roots * roots * roots, (roots - 4 / 29) * (108 / 841))
    return sixteen_bits(xyz @ np.multiply(from_xyz(DISPLAY_P3, white), white, dtype=np.float32).T, 16)
