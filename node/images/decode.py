"""Decodes originals, or explains why an image is rejected.

Runs only in worker processes, because it passes untrusted data to codecs. The structure of a file is checked
before any pixel is decoded. Decoders receive the image without its metadata, which is discarded anyway, so
that damaged metadata cannot make them fail. A JPEG is decoded at a half, a quarter or an eighth of its size
if that suffices for the largest variant; other codecs cannot do that.

An image is rejected permanently, so ImageRefused is only raised for faults of its bytes. Faults of the system
(a codec's library, memory, a file) are raised as ImportError, MemoryError, or an OSError with a number.
"""

import importlib
import math
import struct
import warnings
import zlib
from collections.abc import Callable
from importlib.util import find_spec
from io import BytesIO

import msgspec
from PIL import Image, ImageChops, ImageFile, UnidentifiedImageError

from node.images import exif, heif, jpeg, jxl, png, raw, webp
from node.images.colour import ADOBE_RGB_COLOURS, Colours, icc_profile, packing
from node.images.metadata.maker_notes import has_adobe_rgb_preview
from node.images.probe import (
    AVIF,
    AVIF_BRANDS,
    GIF,
    HEIC,
    HEIC_BRANDS,
    JPEG,
    JXL,
    PNG,
    RAW_TYPES,
    SNIFF_BYTES,
    SUPPORTED_TYPES,
    TIFF,
    WEBP,
    MediaType,
    name_of,
    sniff,
)
from node.images.variant_specs import SCALED, THUMBNAIL, ImageRefused
from node.images.web_colours import loses_shadows

# The published bounds; the worker's memory limit is made for them. Phones and stitched panoramas reach 200
# megapixels, as JPEG, which is decoded at a fraction of its size.
JPEG_PIXELS_MAX = 200_000_000
PIXELS_MAX = 100_000_000
DEEP_PIXELS_MAX = 50_000_000  # of PQ and HLG pictures decoded with more than eight bits: twice the memory
COEFFICIENT_BYTES_MAX = 1300 << 20  # what a progressive JPEG keeps in memory: 200 megapixels in full colour
BLOCK_PIXELS = 64  # HEVC and AV1 code whole blocks, at most this wide, and crop what is over
FRAMES_MAX = 1_000  # of a film in AVIF, whose index is read whole; only the first frame is used

ISPE = b"\x00\x00\x00\x14ispe\x00\x00\x00\x00"  # box of 20 bytes, version 0; width and height follow
# Pillow and its plugin only look at the first brand, which may name any standard that the file conforms to.
OPENED_BRANDS = AVIF_BRANDS | HEIC_BRANDS | {b"mif1", b"msf1"}
ORIENTATION_TAG = 0x0112  # EXIF 2.32, §4.6.4
EXIF_POINTER = 0x8769
EXIF_SIZE_TAGS = (0xA002, 0xA003)  # PixelXDimension, PixelYDimension
UPRIGHT = 1
LYING = frozenset((5, 6, 7, 8))  # orientations that exchange width and height
EIGHT_OF_SIXTEEN_BITS = 255 / 65_535
DECODING_THREADS = 1  # CPU is counted per job, and each thread takes address space from the worker's limit
INVISIBLE = 10_000  # a missing part so much smaller than its picture is a few pixels of the largest variant
GREY = 128  # what a JPEG decoder puts where data is missing; inverted in CMYK
OTHER_DATA = bytes(
    (73 * at + 41) % 251 for at in range(4096)
)  # stands for the rest of a JPEG: anything but grey

# Exceptions that Pillow, its plugins and the codecs raise for invalid bytes. MemoryError is not one of them.
DECODER_ERRORS = (
    OSError,
    SyntaxError,
    ValueError,
    EOFError,
    LookupError,
    TypeError,
    AttributeError,
    ArithmeticError,
    AssertionError,
    RuntimeError,
    struct.error,
    zlib.error,
    Image.DecompressionBombError,
)

# Pillow fails above twice this number, for some formats before it allocates anything, and warns above it.
# Its warnings about unusual metadata are irrelevant here.
Image.MAX_IMAGE_PIXELS = JPEG_PIXELS_MAX // 2
warnings.filterwarnings("ignore", module=r"PIL\.")
if ImageFile.LOAD_TRUNCATED_IMAGES:
    raise RuntimeError("LOAD_TRUNCATED_IMAGES is set: a truncated image would pass for a whole one")


class Original(msgspec.Struct, frozen=True):
    """A decoded original, not upright yet and in its own colours.

    `picture` is in mode L, LA, RGB, RGBA or CMYK. It may be smaller than `width` × `height` (those of the
    original as stored, in pixels), never smaller than the variants need. `orientation` is one of EXIF's
    eight, `profile` the ICC profile, empty if there is none; `colours` are those of declared code points,
    None for sRGB. `passed_over` lists unreadable parts that are not needed.
    """

    type: MediaType
    picture: Image.Image
    width: int
    height: int
    orientation: int
    profile: bytes
    colours: Colours | None
    passed_over: tuple[str, ...]
    xmp: bytes = b""  # for the files that are made of it
    raw_preview: tuple[int, int] | None = None  # its upright size, if the picture is that of a raw file


class Source(msgspec.Struct):
    """The result of reading a file's structure. `data` is for the decoder. `exif` and `xmp` determine the
    orientation unless `orientation` is set. `lost` describes missing image data; "" if none is known to be
    missing."""

    data: bytes
    lost: str = ""
    exif: bytes = b""
    xmp: bytes = b""
    orientation: int | None = None
    profile: bytes = b""
    colours: Colours | None = None
    passed_over: tuple[str, ...] = ()
    bits: int = 8  # per colour


def decode(data: bytes, edge: int = SCALED[-1].edge) -> Original:
    """Decode the first frame of `data`, for sizes whose longest edge has up to `edge` pixels.

    Raises ImageRefused; MemoryError at the limit of the process; ImportError or OSError for faults of the
    system."""
    kind = sniff(data[:SNIFF_BYTES])
    if kind is None:
        raise ImageRefused(_not_a_picture(data))
    if kind is JXL:
        return _decode_jxl(data, edge)
    if kind in RAW_TYPES:
        return _decode_preview(data, kind, edge) if raw.has_preview(data, kind) else _decode_tiff(data)
    for module in CODECS[kind]:
        importlib.import_module(module)
    if kind is JPEG:
        return _decode_jpeg(data, edge)
    source = SOURCES[kind](data)
    del data
    if source.lost:
        raise ImageRefused(_damaged(kind, source.lost))
    picture = _open(kind, source.data)
    width, height = picture.size
    _check_header(kind, picture)
    try:
        plain, profile, colours = _pixels(kind, picture, source)
    except DECODER_ERRORS as error:
        refusal = _refusal(kind, error)
        mended = png.with_new_checksum(source.data) if kind is PNG else b""
        if not mended or not _decodes(kind, mended):
            raise refusal from error
        source.data = mended
        plain, profile, colours = _pixels(kind, _open(kind, mended), source)
    if plain.size != (width, height):
        # The size in a HEIC container was checked, but the codec may return another one.
        raise ImageRefused(
            f"This {kind.name} image says it has {width} × {height} pixels and has "
            f"{plain.size[0]} × {plain.size[1]}; export it again."
        )
    orientation, passed_over = _orientation(picture, source)
    return Original(
        kind, plain, width, height, orientation, profile, colours, source.passed_over + passed_over
    )


def _pixels(
    kind: MediaType, picture: Image.Image, source: Source
) -> tuple[Image.Image, bytes, Colours | None]:
    """Decode the pixels. Returns them, their profile and their colours."""
    profile, colours = _profile(picture, source), source.colours
    can_be_deep = kind is HEIC and picture.width * picture.height <= DEEP_PIXELS_MAX
    if can_be_deep and colours and colours.is_hdr:
        packed, colours = _deep(source.data, colours)
        return packed, profile, colours
    bits = picture.info.get("bit_depth", source.bits)
    if bits > 8 and not (colours and colours.is_hdr):
        declared = icc_profile(colours) if colours else profile
        if loses_shadows(declared):
            from node.images.deep_samples import decode_deep

            return *decode_deep(kind, source.data, bits, declared), None
    picture.load()
    return _plain(picture), profile, colours


def is_animated(data: bytes, kind: MediaType) -> bool:
    """Return whether a GIF, PNG or WebP file has a second frame."""
    try:
        return kind in (GIF, PNG, WEBP) and getattr(OPENERS[kind](BytesIO(data)), "is_animated", False)
    except DECODER_ERRORS:
        return False


def brightest_channel(picture: Image.Image) -> Image.Image:
    """Return the maximum of red, green and blue for every pixel, in mode L."""
    red, green, blue = picture.convert("RGB").split()
    return ImageChops.lighter(ImageChops.lighter(red, green), blue)


def enough(width: int, height: int, edge: int = SCALED[-1].edge) -> tuple[int, int]:
    """Return the smallest size, in pixels, that suffices for a thumbnail and for sizes up to `edge` pixels of
    an original of this size."""
    longest, shortest = max(width, height), min(width, height)
    factor = min(1.0, max(edge / longest, THUMBNAIL.edge / shortest))
    return math.ceil(width * factor), math.ceil(height * factor)


def _decode_jpeg(data: bytes, edge: int) -> Original:
    parsed = jpeg.read(data)
    del data
    if parsed.scan_count > jpeg.SCANS_MAX:
        raise ImageRefused(
            f"This JPEG image has more than {jpeg.SCANS_MAX} scans, which no camera writes; "
            "save it again as a plain JPEG."
        )
    if parsed.bits != 8:
        raise ImageRefused(
            f"This JPEG image has {parsed.bits} bits per colour, which no browser shows; "
            "save it again as a plain JPEG."
        )
    picture = _open_jpeg(parsed, parsed.picture)
    width, height = picture.size
    _check_header(JPEG, picture)
    if parsed.is_progressive and parsed.coefficient_bytes > COEFFICIENT_BYTES_MAX:
        raise ImageRefused(
            "This JPEG image is progressive and too large to be decoded so; save it again as a plain JPEG."
        )
    if parsed.lost:
        raise ImageRefused(_damaged(JPEG, parsed.lost))
    try:
        _reduce(parsed, picture, edge)
        picture.load()
        plain = _plain(picture)
        if not parsed.is_ended or _ends_grey(plain):
            plain = _complete(parsed, plain, edge)
    except DECODER_ERRORS as error:
        raise _refusal(JPEG, error) from error
    source = Source(b"", exif=parsed.exif, xmp=parsed.xmp)
    orientation, passed_over = _orientation(picture, source)
    is_adobe_rgb = not parsed.profile and plain.mode == "RGB" and exif.declares_adobe_rgb(parsed.exif)
    colours = ADOBE_RGB_COLOURS if is_adobe_rgb else None
    return Original(JPEG, plain, width, height, orientation, parsed.profile, colours, passed_over)


def _decode_preview(data: bytes, kind: MediaType, edge: int) -> Original:
    """Decode the preview of a raw file. Most have no tags of their own, so those of the file count."""
    preview = raw.preview(data)
    if not preview:
        raise ImageRefused(
            "This raw file has no large preview in one JPEG picture; export it as JPEG or TIFF."
        )
    original = msgspec.structs.replace(_decode_jpeg(preview, edge), type=kind)
    tags = exif.read(raw.tags_of(data, kind))
    orientation = next(iter(tags.numbers(tags.image.get(ORIENTATION_TAG))), UPRIGHT)
    if original.orientation == UPRIGHT and 1 <= orientation <= 8:
        original = msgspec.structs.replace(original, orientation=orientation)
    if not original.profile and original.picture.mode == "RGB" and has_adobe_rgb_preview(data, kind):
        original = msgspec.structs.replace(original, colours=ADOBE_RGB_COLOURS)
    size = original.width, original.height
    return msgspec.structs.replace(
        original, raw_preview=size[::-1] if original.orientation in LYING else size
    )


def _decode_tiff(data: bytes) -> Original:
    """Decode the first page that is no thumbnail."""
    try:
        if (picture := _open_usual_tiff(data)) is not None:
            _check_header(TIFF, picture)
            profile, orientation = _profile(picture, Source(b"")), UPRIGHT
            picture.load()  # it also turns the picture upright
        else:
            from node.images import tiff

            page = tiff.main_page(data)
            _check_size(TIFF, page.imagewidth, page.imagelength)
            picture, profile, orientation = tiff.decode_page(page)
        plain = _plain(picture)
    except DECODER_ERRORS as error:
        raise _refusal(TIFF, error) from error
    is_adobe_rgb = not profile and plain.mode == "RGB" and exif.declares_adobe_rgb(data)
    colours = ADOBE_RGB_COLOURS if is_adobe_rgb else None
    return Original(TIFF, plain, *plain.size, orientation, profile, colours, ())


def _open_usual_tiff(data: bytes) -> Image.Image | None:
    from node.images.usual_tiff import open_if_usual

    try:
        return open_if_usual(data)
    except DECODER_ERRORS:
        return None  # the other library reads it, or finds the reason


def _decode_jxl(data: bytes, edge: int) -> Original:
    """The codec returns upright pixels, or the JPEG file from which the file was made."""
    if find_spec("pillow_jxl") is None:
        raise ImageRefused(
            "This server cannot read JPEG XL. Its operator can add that with the package pillow-jxl-plugin."
        )
    from pillow_jxl import Decoder

    header = jxl.header(data)
    if header is None:
        raise ImageRefused(_damaged(JXL, "its header is invalid"))
    _check_size(JXL, header.width, header.height)
    try:
        is_jpeg, info, pixels, profile, _ = Decoder(num_threads=DECODING_THREADS)(data)
        if is_jpeg:
            return msgspec.structs.replace(_decode_jpeg(bytes(pixels), edge), type=JXL)
        profile, bits = bytes(profile or b""), header.bits
        # The plugin rounds colours to eight bits, and names no matching mode for some deep greys.
        if bits > 8 and (info.mode not in ("RGB", "RGBA", "I;16") or loses_shadows(profile)):
            from node.images.deep_samples import decode_deep

            del pixels
            picture, profile = decode_deep(JXL, data, bits, profile)
        else:
            picture = _plain(Image.frombytes(info.mode, (info.width, info.height), pixels))
        return Original(JXL, picture, *picture.size, UPRIGHT, profile, None, ())
    except DECODER_ERRORS as error:
        raise _refusal(JXL, error) from error


def _open_jpeg(parsed: jpeg.Jpeg, data: bytes) -> Image.Image:
    picture = _open(JPEG, data)
    if parsed.is_arithmetic and isinstance(picture, ImageFile.ImageFile):
        picture.decodermaxblock = len(data)  # the decoder for arithmetic coding cannot wait for more data
    return picture


def _reduce(parsed: jpeg.Jpeg, picture: Image.Image, edge: int) -> None:
    """Have the picture decoded at a reduced size, if possible."""
    if not parsed.is_lossless:
        picture.draft(None, enough(*picture.size, edge))


def _ends_grey(picture: Image.Image) -> bool:
    """Return whether the last pixel has the colour that a decoder gives to missing ones."""
    last = picture.getpixel((picture.width - 1, picture.height - 1))
    levels = last if isinstance(last, tuple) else (last,)
    return all(level in (GREY, 255 - GREY) for level in levels)


def _complete(parsed: jpeg.Jpeg, shown: Image.Image, edge: int) -> Image.Image:
    """Return the picture if a JPEG has data for all of its pixels: then it does not matter what follows that
    data. Raises ImageRefused otherwise.

    `shown` is what comes out if nothing does.
    """

    def decoded(scans: bytes) -> Image.Image:
        picture = _open_jpeg(parsed, parsed.head + scans + jpeg.END)
        _reduce(parsed, picture, edge)
        picture.load()
        return _plain(picture)

    if _look_alike(shown, decoded(parsed.scans + OTHER_DATA)):
        return shown
    if parsed.padding:
        # Zeros at the end count as padding. But flat areas can also be zeros, and then all are needed.
        whole = parsed.scans + bytes(parsed.padding)
        shorter = whole[: -parsed.padding // 8]
        if not _look_alike(decoded(shorter), decoded(shorter + OTHER_DATA)):
            padded = decoded(whole)
            if _look_alike(padded, decoded(whole + OTHER_DATA)):
                return padded
    raise ImageRefused(_damaged(JPEG, "its lower part is missing"))


def _look_alike(one: Image.Image, other: Image.Image) -> bool:
    differing = ImageChops.difference(one, other).getbbox(alpha_only=False)
    if differing is None:
        return True
    left, top, right, bottom = differing
    return (right - left) * (bottom - top) * INVISIBLE <= one.width * one.height


def _deep(data: bytes, colours: Colours) -> tuple[Image.Image, Colours]:
    """Pack a PQ or HLG image into eight bits according to its own brightness. The eight bits of a decoder are
    too coarse for dark and for saturated colours."""
    import pillow_heif

    opened = pillow_heif.open_heif(BytesIO(data), convert_hdr_to_8bit=False, hdr_to_16bit=True)
    samples = memoryview(opened.data)
    if not opened.mode.endswith(";16"):  # the file itself has only eight bits
        return Image.frombytes(opened.mode, opened.size, samples, "raw", opened.mode, opened.stride), colours
    channels = {"RGB": 3, "RGBA": 4}[opened.mode.partition(";")[0]]
    deep = samples.cast("H")
    planes = [Image.frombytes("I;16", opened.size, deep[at::channels].tobytes()) for at in range(channels)]
    brightest = max(int(str(plane.getextrema()[1])) for plane in planes[:3])
    table, packed = packing(colours, 65_536, brightest)
    levels = [plane.convert("I").point(table, "L") for plane in planes[:3]]
    if channels == 4:
        levels.append(planes[3].convert("I").point([code >> 8 for code in range(65_536)], "L"))
    return Image.merge("RGBA" if channels == 4 else "RGB", levels), packed


def _plain(picture: Image.Image) -> Image.Image:
    """Convert an image to L, LA, RGB, RGBA or CMYK, the modes that can be scaled."""
    if picture.mode in ("1", "L", "RGB", "P", "PA") and picture.has_transparency_data:
        return picture.convert("RGBA")
    if picture.mode in ("L", "LA", "RGB", "RGBA", "CMYK"):
        return picture
    if picture.mode.startswith("I;16"):  # converting alone would clip all above 255 to white
        picture = picture if picture.mode == "I;16" else picture.convert("I")  # of the other byte order
        return picture.point(lambda level: level * EIGHT_OF_SIXTEEN_BITS + 0.5).convert("L")
    if picture.mode == "1":
        return picture.convert("L")
    return picture.convert("RGB")


def coded_too_large(data: bytes) -> bool:
    """Return whether a HEIC or AVIF file signals an image that is too large to decode, cropped to however
    little.

    Looks at every "ispe" box, which gives a size before rotation and cropping (ISO/IEC 23008-12, §6.5.3).
    """
    at = data.find(ISPE)
    while at >= 0:
        size = data[at + len(ISPE) : at + len(ISPE) + 8]
        width, height = int.from_bytes(size[:4], "big"), int.from_bytes(size[4:], "big")
        if max(0, width - BLOCK_PIXELS + 1) * max(0, height - BLOCK_PIXELS + 1) > PIXELS_MAX:
            return True
        at = data.find(ISPE, at + len(ISPE))
    return False


def _from_png(data: bytes) -> Source:
    parsed = png.read(data)
    return Source(
        parsed.picture, parsed.lost, parsed.exif, profile=parsed.profile, colours=parsed.colours,
        passed_over=parsed.passed_over, bits=parsed.bits,
    )  # fmt: skip


def _from_webp(data: bytes) -> Source:
    parsed = webp.read(data)
    if parsed.width * parsed.height > PIXELS_MAX:  # the decoder allocates memory for them when it is opened
        raise ImageRefused(_too_many_pixels(WEBP))
    if parsed.shortened and _decodes(WEBP, parsed.shortened):
        parsed.lost = "a part of the picture data is zeros"
    return Source(parsed.picture, parsed.lost, parsed.exif, parsed.xmp, profile=parsed.profile)


def _decodes(kind: MediaType, data: bytes) -> bool:
    try:
        picture = OPENERS[kind](BytesIO(data))
        picture.load()
        _plain(picture)
    except DECODER_ERRORS as error:
        _refusal(kind, error)  # raises what is not the file's fault
        return False
    return True


def _from_container(data: bytes) -> Source:
    """Read HEIC and AVIF. By the standard, viewers ignore the orientation in EXIF, because the container has
    one, and most cameras write both. But some phones only write EXIF. So EXIF is used if a container neither
    rotates nor mirrors the image, and if the size in EXIF is that of the stored image. Programs that rotate
    the pixels and copy the EXIF data leave a different size there."""
    if coded_too_large(data):
        raise ImageRefused(_too_many_pixels(sniff(data[:SNIFF_BYTES]) or HEIC))
    parsed = heif.read(data)
    orientation = None
    if not parsed.is_turned:
        orientation = _orientation_of_stored(parsed.exif, parsed.width, parsed.height)
    readable = heif.without_metadata(data)
    if readable[8:12] not in OPENED_BRANDS:
        readable = readable[:8] + (b"avif" if sniff(data[:SNIFF_BYTES]) is AVIF else b"heic") + readable[12:]
    return Source(readable, parsed.lost, orientation=orientation, colours=parsed.colours, bits=parsed.bits)


def _orientation_of_stored(exif: bytes, width: int, height: int) -> int:
    """Return the orientation in EXIF for an image stored with this size; upright if its size differs."""
    try:
        tags = Image.Exif()
        tags.load(exif)
        value = tags.get(ORIENTATION_TAG, UPRIGHT)
        size = tuple(tags.get_ifd(EXIF_POINTER).get(tag) for tag in EXIF_SIZE_TAGS)
    except DECODER_ERRORS:
        return UPRIGHT
    if not isinstance(value, int) or not 1 <= value <= 8:
        return UPRIGHT
    was_turned = value in LYING and width != height and size == (height, width)
    return UPRIGHT if was_turned else value


def _open(kind: MediaType, data: bytes) -> Image.Image:
    try:
        return OPENERS[kind](BytesIO(data))
    except DECODER_ERRORS as error:
        raise _refusal(kind, error) from error


def _check_size(kind: MediaType, width: int, height: int) -> None:
    if width < 1 or height < 1:
        raise ImageRefused(f"This {kind.name} image is {width} × {height} pixels; it must have at least one.")
    if width * height > pixels_max(kind):
        raise ImageRefused(_too_many_pixels(kind))


def _check_header(kind: MediaType, picture: Image.Image) -> None:
    _check_size(kind, *picture.size)
    if kind is AVIF and getattr(picture, "n_frames", 1) > FRAMES_MAX:
        raise ImageRefused(
            f"This {kind.name} image has more than {FRAMES_MAX} frames, which is the limit; "
            "send a shorter one or a still image."
        )


def pixels_max(kind: MediaType) -> int:
    """Return the maximum number of pixels of an image of this type."""
    return JPEG_PIXELS_MAX if kind is JPEG else PIXELS_MAX


def _orientation(picture: Image.Image, source: Source) -> tuple[int, tuple[str, ...]]:
    """Return the orientation, and unreadable parts. Without a readable orientation, the image is upright."""
    if source.orientation is not None:
        return source.orientation, ()
    try:
        if source.exif:
            picture.info["exif"] = source.exif
        if source.xmp:
            picture.info["xmp"] = source.xmp
        # The method of PNG files would decode pixels that another library has decoded already.
        value = Image.Image.getexif(picture).get(ORIENTATION_TAG, UPRIGHT)
    except DECODER_ERRORS as error:
        return UPRIGHT, (f"unreadable EXIF: {type(error).__name__}",)
    if isinstance(value, int) and 1 <= value <= 8:
        return value, ()
    return UPRIGHT, (f"EXIF orientation {str(value)[:20]} is not one of 1 to 8",)


def _profile(picture: Image.Image, source: Source) -> bytes:
    profile = source.profile or picture.info.get("icc_profile")
    return profile if isinstance(profile, bytes) else b""


def _open_avif(file: BytesIO) -> Image.Image:
    from PIL import AvifImagePlugin

    AvifImagePlugin.DEFAULT_MAX_THREADS = DECODING_THREADS
    return Image.open(file, formats=["AVIF"])


def _open_webp(file: BytesIO) -> Image.Image:
    from PIL import WebPImagePlugin  # noqa: F401  (registers itself)

    return Image.open(file, formats=["WEBP"])


def _open_heic(file: BytesIO) -> Image.Image:
    """Open a HEIC image. The decoder applies the orientation of the container."""
    import pillow_heif

    pillow_heif.register_heif_opener(
        decode_threads=DECODING_THREADS, thumbnails=False, depth_images=False, aux_images=False
    )
    return Image.open(file, formats=["HEIF"])


OPENERS: dict[MediaType, Callable[[BytesIO], Image.Image]] = {
    JPEG: lambda file: Image.open(file, formats=["JPEG"]),
    PNG: lambda file: Image.open(file, formats=["PNG"]),
    GIF: lambda file: Image.open(file, formats=["GIF"]),
    WEBP: _open_webp,
    AVIF: _open_avif,
    HEIC: _open_heic,
}
SOURCES: dict[MediaType, Callable[[bytes], Source]] = {
    PNG: _from_png,
    GIF: Source,
    WEBP: _from_webp,
    AVIF: _from_container,
    HEIC: _from_container,
}


# Pillow ignores codecs that cannot be loaded, and then rejects their formats, so they are loaded explicitly.
CODECS: dict[MediaType, tuple[str, ...]] = {
    JPEG: ("PIL.JpegImagePlugin",),
    PNG: ("PIL.PngImagePlugin",),
    GIF: ("PIL.GifImagePlugin",),
    WEBP: ("PIL._webp", "PIL.WebPImagePlugin"),
    AVIF: ("PIL._avif", "PIL.AvifImagePlugin"),
    HEIC: ("pillow_heif",),
}


def _not_a_picture(data: bytes) -> str:
    if not data:
        return f"The file is empty; send a {SUPPORTED_TYPES} image."
    return (
        f"This is {name_of(data[:SNIFF_BYTES])}, not a supported image, whatever its name; "
        f"send {SUPPORTED_TYPES}."
    )


def _refusal(kind: MediaType, error: Exception) -> ImageRefused:
    """Explain a codec's error to the person who sent the image. Raises MemoryError if the process has reached
    its limit, and the error itself if it came from the system. Only such errors have a number, because codecs
    read from memory."""
    if isinstance(error, OSError) and error.errno is not None:
        raise error
    if isinstance(error, Image.DecompressionBombError):
        return ImageRefused(_too_many_pixels(kind))
    if isinstance(error, UnidentifiedImageError):
        said = "its header is invalid"  # Pillow's own message contains the address of an object
    else:
        said = str(error).split("\n")[0][:120] or type(error).__name__
    if isinstance(error, NotImplementedError):
        return ImageRefused(
            f"This {kind.name} image has a layout which is not supported ({said}); export it as JPEG."
        )
    if "memory" in said.lower() and "security limit" not in said.lower():
        raise MemoryError(said) from error
    return ImageRefused(_damaged(kind, said))


def _damaged(kind: MediaType, why: str) -> str:
    return f"This {kind.name} image is damaged or cut short ({why}); send the whole original again."


def _too_many_pixels(kind: MediaType) -> str:
    return (
        f"This {kind.name} image has more than {pixels_max(kind) // 1_000_000} megapixels, "
        "which is the limit; send a smaller one."
    )
