"""Detects the type of an image or a video from its first bytes.

Runs in the node on every upload, before anything is stored or decoded: pure, reads at most SNIFF_BYTES, never
fails. File names and declared types are not trusted; only this result is, and the worker checks again before
it decodes. Signatures: JPEG ISO/IEC 10918-1 B.1.1.3, PNG (W3C) §5.2, GIF89a §17, WebP container RFC 9649
§2.3, AVIF and HEIC brands ISO/IEC 14496-12 §4.3 and 23008-12 §10.
"""

import msgspec

SNIFF_BYTES = 256  # a file type box with some sixty brands still fits; writers use three to ten
# The largest photo that is decoded, whatever the settings allow: a worker reads it whole into memory.
PHOTO_BYTES_MAX = 512 << 20

PNG_SIGNATURE = b"\x89PNG\r\n\x1a\n"
WEBP_FIRST_CHUNKS = (b"VP8 ", b"VP8L", b"VP8X")
AVIF_BRANDS = frozenset((b"avif", b"avis"))
HEIC_BRANDS = frozenset((b"heic", b"heix", b"heim", b"heis", b"hevc", b"hevx", b"hevm", b"hevs"))
CONTAINER_BRANDS = frozenset((b"mif1", b"msf1", b"mif2", b"miaf"))  # an image of any codec
BRAND_BYTES = 4
BRANDS_OFFSET = 16  # box size, "ftyp", major brand, minor version: four bytes each


class MediaType(msgspec.Struct, frozen=True):
    """A supported image type: `name` for people, `mime` for headers, `extension` without the dot."""

    name: str
    mime: str
    extension: str


JPEG = MediaType("JPEG", "image/jpeg", "jpg")
PNG = MediaType("PNG", "image/png", "png")
WEBP = MediaType("WebP", "image/webp", "webp")
AVIF = MediaType("AVIF", "image/avif", "avif")
GIF = MediaType("GIF", "image/gif", "gif")
HEIC = MediaType("HEIC", "image/heic", "heic")
JXL = MediaType("JPEG XL", "image/jxl", "jxl")
TIFF = MediaType("TIFF", "image/tiff", "tif")
CR2 = MediaType("CR2", "image/x-canon-cr2", "cr2")
CR3 = MediaType("CR3", "image/x-canon-cr3", "cr3")
RAF = MediaType("RAF", "image/x-fuji-raf", "raf")
ORF = MediaType("ORF", "image/x-olympus-orf", "orf")
RW2 = MediaType("RW2", "image/x-panasonic-rw2", "rw2")
RAW_TYPES = (TIFF, CR2, CR3, RAF, ORF, RW2)  # those that may have sensor data
# Raw files that begin like TIFF, by extension. They are uploaded and decoded as TIFF; `raw.exact_type` tells
# them apart.
TIFF_RAW_TYPES = {
    extension: MediaType(extension.upper(), f"image/x-{maker}-{extension}", extension)
    for extension, maker in {
        "dng": "adobe", "nef": "nikon", "nrw": "nikon", "arw": "sony", "pef": "pentax", "srw": "samsung",
        "3fr": "hasselblad", "iiq": "phaseone", "erf": "epson", "mef": "mamiya", "mos": "leaf",
    }.items()
}  # fmt: skip
SIGNATURES = {
    b"\xff\x0a": JXL,
    b"\x00\x00\x00\x0cJXL \r\n\x87\n": JXL,
    **dict.fromkeys((b"II*\x00", b"MM\x00*", b"II+\x00", b"MM\x00+"), TIFF),  # the last two: BigTIFF
    b"FUJIFILMCCD-RAW": RAF,
    **dict.fromkeys((b"IIRO", b"IIRS", b"MMOR"), ORF),
    b"IIU\x00": RW2,
}

MP4 = MediaType("MP4", "video/mp4", "mp4")
MOV = MediaType("QuickTime", "video/quicktime", "mov")
MKV = MediaType("Matroska", "video/x-matroska", "mkv")
WEBM = MediaType("WebM", "video/webm", "webm")
AVI = MediaType("AVI", "video/x-msvideo", "avi")
THREE_GP = MediaType("3GP", "video/3gpp", "3gp")
MPEG_TS = MediaType("MPEG-TS", "video/mp2t", "mts")
MPEG = MediaType("MPEG", "video/mpeg", "mpg")
WMV = MediaType("WMV", "video/x-ms-wmv", "wmv")
FLV = MediaType("FLV", "video/x-flv", "flv")

MEDIA_TYPES = (JPEG, PNG, WEBP, AVIF, GIF, HEIC, JXL, *RAW_TYPES)
BY_MIME = {kind.mime: kind for kind in MEDIA_TYPES}
VIDEO = "video/"  # how the types of videos begin
VIDEO_TYPES = (MP4, MOV, MKV, WEBM, AVI, THREE_GP, MPEG_TS, MPEG, WMV, FLV)
VIDEO_SIGNATURES = {b"\x00\x00\x01\xba": MPEG, b"0&\xb2u\x8ef\xcf\x11": WMV, b"FLV\x01": FLV}
# Where the first two packets of a transport stream have their sync byte: camcorders put a time before each.
TS_SYNC_BYTES = ((0, 188), (4, 196))
EBML_SIGNATURE = b"\x1aE\xdf\xa3"  # RFC 8794 §8.1
# QuickTime files from before 2001 have no file type box. They begin with one of these.
OLD_QUICKTIME_BOXES = (b"moov", b"mdat", b"wide", b"free", b"skip", b"pnot")
# Other names that phones, browsers and old programs use.
ALIASES = {
    "image/jpg": JPEG,
    "image/pjpeg": JPEG,
    "image/jfif": JPEG,
    "image/apng": PNG,
    "image/heif": HEIC,
    "image/hif": HEIC,
    "image/heic-sequence": HEIC,
    "image/heif-sequence": HEIC,
    "image/avif-sequence": AVIF,
    **{f"image/{name}": TIFF for name in ("tif", "dng")},
    **{kind.mime.replace("/x-", "/"): TIFF for kind in TIFF_RAW_TYPES.values()},
    **{kind.mime.replace("/x-", "/"): kind for kind in RAW_TYPES},
    # Clients that do not know the type. Most photos are JPEG, and the content decides once it is there.
    "": JPEG,  # what browsers say of file names that their system does not know
    "image/*": JPEG,
    "application/octet-stream": JPEG,
    "binary/octet-stream": JPEG,
}
SUPPORTED_TYPES = "JPEG, PNG, WebP, AVIF, GIF, HEIC, JPEG XL, TIFF or raw"


def declared(content_type: str) -> MediaType | None:
    """Return the type that a client declares, by any of its names; None if it is not supported."""
    name = content_type.partition(";")[0].strip().lower().replace("image/x-", "image/")
    return BY_MIME.get(name) or ALIASES.get(name)


def sniff(head: bytes) -> MediaType | None:
    """Return the type of the image that starts with `head`, None if it is not supported.

    `head`: the first SNIFF_BYTES bytes of the file, or all of a shorter one. The answer selects a decoder; it
    does not promise that decoding succeeds.
    """
    head = head[:SNIFF_BYTES]
    if head.startswith(b"\xff\xd8\xff"):
        return JPEG
    if head.startswith(PNG_SIGNATURE):
        return PNG
    if head.startswith((b"GIF87a", b"GIF89a")):
        return GIF
    if head[:4] == b"RIFF" and head[8:12] == b"WEBP" and head[12:16] in WEBP_FIRST_CHUNKS:
        return WEBP
    if head[4:8] == b"ftyp":
        return CR3 if head[8:12] == b"crx " else _by_brands(head)
    if head.startswith(b"II*\x00") and head[8:11] == b"CR\x02":
        return CR2
    return next((kind for start, kind in SIGNATURES.items() if head.startswith(start)), None)


def sniff_video(head: bytes) -> MediaType | None:
    """Return the type of the video that starts with `head`, None if it is not supported. Takes the same bytes
    as `sniff`, which must be asked first: images use the same containers."""
    head = head[:SNIFF_BYTES]
    box = head[4:8]
    if box == b"ftyp" and head[8:11] != b"crx":  # a camera's raw file
        brand = head[8:12]
        return MOV if brand == b"qt  " else THREE_GP if brand[:2] == b"3g" else MP4
    if box in OLD_QUICKTIME_BOXES:
        return MOV
    if head.startswith(EBML_SIGNATURE):
        return WEBM if b"webm" in head else MKV
    if head[:4] == b"RIFF" and head[8:12] == b"AVI ":
        return AVI
    if any(head[at : at + 1] == head[to : to + 1] == b"G" for at, to in TS_SYNC_BYTES) and not _is_text(head):
        return MPEG_TS
    return next((kind for start, kind in VIDEO_SIGNATURES.items() if head.startswith(start)), None)


def _by_brands(head: bytes) -> MediaType | None:
    """Return the type of a container with brands, which AVIF and HEIC share. The first brand that names a
    codec decides; without one, the item types in the index after the brands do."""
    brands = _brands(head)
    for brand in brands:
        if brand in AVIF_BRANDS:
            return AVIF
        if brand in HEIC_BRANDS:
            return HEIC
    if not CONTAINER_BRANDS.intersection(brands):
        return None
    return AVIF if b"av01" in head else HEIC if b"hvc1" in head else None


def _brands(head: bytes) -> list[bytes]:
    last = min(int.from_bytes(head[:4], "big"), len(head)) - BRAND_BYTES
    compatible = range(BRANDS_OFFSET, last + 1, BRAND_BYTES)
    return [head[8:12], *(head[at : at + BRAND_BYTES] for at in compatible)]


CONVERT = " (convert it to MP4 with H.264)"
# First bytes of other files that people upload.
OTHERS: tuple[tuple[bytes, str], ...] = (
    (b"%PDF-", "a PDF document"),
    (b"PK\x03\x04", "a ZIP archive or an office document"),
    (b"BM", "a BMP image"),
    (b"\x00\x00\x00\x0cjP  ", "a JPEG 2000 image"),
    (b"8BPS", "a Photoshop document"),
    (b"\x00\x00\x01\x00", "an icon"),
    (b"\x1aE\xdf\xa3", "a film (Matroska or WebM)"),
    (b"OggS", f"an Ogg file{CONVERT}"),
    (b"\x06\x0e+4\x02\x05\x01\x01", f"an MXF file{CONVERT}"),
    (b".RMF", f"a RealMedia file{CONVERT}"),
    (b"\x1f\x07\x00", f"a DV stream{CONVERT}"),
    (b"\xb7\xd8\x00 7I\xda\x11", f"a TV recording of Windows (WTV){CONVERT}"),
    (b"\x00\x00\x01\xb3", f"an MPEG stream without a container{CONVERT}"),
    (b"\x00\x00\x00\x01", f"an H.264 or HEVC stream without a container{CONVERT}"),
    *((start, "a Flash animation") for start in (b"FWS", b"CWS")),
    *((start, "a sound file") for start in (b"ID3", b"fLaC", b"\xff\xfb")),
    (b"<svg", "an SVG drawing"),
    (b"Rar!", "an archive"),
    (b"7z\xbc\xaf", "an archive"),
    (b"\x1f\x8b", "an archive"),
)


def name_of(head: bytes) -> str:
    """Return the kind of file that starts with `head`, in words, for the person who uploaded it as an
    image."""
    if (kind := sniff(head)) is not None:
        return f"a {kind.name} image"
    if head[4:8] == b"ftyp":
        return "a film (MP4 or QuickTime)"
    for start, name in OTHERS:
        if head.startswith(start):
            return name
    if (video := sniff_video(head)) is not None:
        return f"a film ({video.name})"
    text = head.lstrip(b"\xef\xbb\xbf \t\r\n").lower()
    if text.startswith((b"<!doctype html", b"<html")):
        return "a web page"
    if b"<svg" in text:
        return "an SVG drawing"
    if not head.strip(b"\0"):
        return "nothing but zeros: the file was lost where it came from"
    return "a text" if _is_text(head) else "a file of an unknown kind"


def _is_text(head: bytes) -> bool:
    return all(byte >= 32 or byte in b"\t\r\n\f\x1b" for byte in head)
