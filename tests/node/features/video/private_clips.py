"""Adds private data to MP4 and QuickTime files: the place, the device and its owner, where iPhones, Android
phones, GoPros and DJI drones write them.

The index of the file must be at its end, so that the samples stay where they are.
"""

import struct

SECRET = b"Geheim"
LATITUDE, LONGITUDE = 52.5163, 13.3777
PLACE = b"+52.5163+013.3777/"
XMP_ID = bytes.fromhex("be7acfcb97a942e89c71999491e3afac")
XMP = b"""<x:xmpmeta xmlns:x="adobe:ns:meta/"><rdf:RDF xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#">
<rdf:Description rdf:about="" xmlns:exif="http://ns.adobe.com/exif/1.0/" xmlns:tiff="http://ns.adobe.com/tiff/1.0/"
 exif:GPSLatitude="52,30.978N" exif:GPSLongitude="13,22.662E" tiff:Make="Geheim AG"/></rdf:RDF></x:xmpmeta>"""
DRONE_TEXT = b"F/2.8, SS 206.14, ISO 100, EV 0, GPS (13.3777, 52.5163, 20), HOME (13.3777, 52.5163)"
# What must not appear in any file for others: texts, and the place as numbers of several formats.
TRACES = (
    *(SECRET, b"52.516", b"52,30", b"13.377"),
    *(struct.pack(">i", round(10**7 * LATITUDE)), struct.pack("<d", LATITUDE)),
    struct.pack(">i", round(LATITUDE * 65_536)),
)


def box(kind, *content):
    body = b"".join(content)
    return struct.pack(">I4s", 8 + len(body), kind) + body


def full(kind, *content):
    """A box with version 0 and no flags."""
    return box(kind, bytes(4), *content)


def text(kind, value):
    """User data of QuickTime: a text with its length and language."""
    return box(kind, struct.pack(">HH", len(value), 0x15C7), value)


def boxes(data, start=0, end=None):
    """Yield (type, start, start of the content, end) of each box."""
    end = len(data) if end is None else end
    while start + 8 <= end:
        size, kind = struct.unpack_from(">I4s", data, start)
        inner = start + 8
        if size == 1:
            size, inner = int.from_bytes(data[inner : inner + 8], "big"), inner + 8
        yield kind, start, inner, start + size
        start += size


def user_data():
    """`udta`: the place as phones (`©xyz`) and 3GPP (`loci`) write it, the device, and a GoPro's settings."""
    place = struct.pack(">iii", *(round(value * 65_536) for value in (LONGITUDE, LATITUDE, 34)))
    loci = full(b"loci", struct.pack(">H", 0x15C7), SECRET + b"\0", b"\0", place, b"earth\0", b"\0")
    texts = {b"\xa9xyz": PLACE, b"\xa9mak": SECRET + b" AG", b"\xa9mod": SECRET + b" 5", b"\xa9aut": SECRET}
    settings = key_values(b"DEVC", 0, key_values(b"CASN", b"c", SECRET + b"1234"))  # the serial number
    return box(b"udta", *(text(*one) for one in texts.items()), loci, box(b"GPMF", settings))


def key_data():
    """`meta` with the keys of Apple and Android."""
    apple, android = b"com.apple.quicktime.", b"com.android."
    pairs = {
        apple + b"location.ISO6709": PLACE,
        apple + b"make": SECRET + b" Inc",
        apple + b"model": SECRET + b" Phone",
        android + b"manufacturer": SECRET,
    }
    keys = b"".join(struct.pack(">I4s", 8 + len(key), b"mdta") + key for key in pairs)
    values = (
        box(struct.pack(">I", number), box(b"data", struct.pack(">II", 1, 0), value))
        for number, value in enumerate(pairs.values(), 1)
    )
    handler = full(b"hdlr", bytes(4), b"mdta", bytes(13))
    return box(b"meta", handler, full(b"keys", struct.pack(">I", len(pairs)), keys), box(b"ilst", *values))


def key_values(key, kind, data, size=0):
    """A value in the format of GoPros (GPMF): key, type, size and number of the values, and the values."""
    size = size or (1 if kind == 0 or kind == b"c" else len(data))
    head = key + (kind or b"\0") + struct.pack(">BH", size, len(data) // size)
    return head + data + bytes(-len(data) % 4)


def telemetry():
    """A sample of a GoPro's timed metadata."""
    scale = struct.pack(">5i", 10**7, 10**7, 1000, 1000, 100)
    place = struct.pack(">5i", round(10**7 * LATITUDE), round(10**7 * LONGITUDE), 34_000, 0, 0)
    stream = (
        key_values(b"STNM", b"c", b"GPS (Lat., Long., Alt., 2D speed, 3D speed)"),
        key_values(b"GPSF", b"L", struct.pack(">I", 3)),
        key_values(b"GPSU", b"U", b"260517183005.000"),
        key_values(b"SCAL", b"l", scale, 4),
        key_values(b"GPS5", b"l", place),
    )
    device = key_values(b"DVNM", b"c", SECRET + b" Hero"), key_values(b"STRM", 0, b"".join(stream))
    return key_values(b"DEVC", 0, b"".join(device))


def track(number, handler, entry, sample, at):
    """A track of timed metadata with one sample, which is at byte `at`."""
    matrix = struct.pack(">9i", 1 << 16, 0, 0, 0, 1 << 16, 0, 0, 0, 1 << 30)
    head = full(b"tkhd", bytes(8), struct.pack(">I4xI", number, 1000), bytes(16), matrix, bytes(8))
    one = struct.pack(">I", 1)
    table = box(
        b"stbl",
        full(b"stsd", one, box(entry, bytes(6), b"\0\1", bytes(4))),
        full(b"stts", one, struct.pack(">II", 1, 1000)),
        full(b"stsc", one, struct.pack(">III", 1, 1, 1)),
        full(b"stsz", struct.pack(">II", len(sample), 1)),
        full(b"stco", one, struct.pack(">I", at)),
    )
    files = box(b"dinf", full(b"dref", one, box(b"url ", b"\0\0\0\1")))
    media = box(
        b"mdia",
        full(b"mdhd", bytes(8), struct.pack(">IIHH", 1000, 1000, 0x15C7, 0)),
        full(b"hdlr", b"mhlr", handler, bytes(12), SECRET + b"\0"),
        box(b"minf", full(b"nmhd"), files, table),
    )
    return box(b"trak", head, media)


def tracks(at):
    """The tracks of a GoPro, an Android phone and a drone, and their samples, which begin at byte `at`."""
    found, samples = b"", b""
    camera_motion = struct.pack("<HHddd", 0, 5, LATITUDE, LONGITUDE, 34.0)
    drone = struct.pack(">H", len(DRONE_TEXT)) + DRONE_TEXT
    for number, (handler, entry, sample) in enumerate(
        ((b"meta", b"gpmd", telemetry()), (b"meta", b"camm", camera_motion), (b"text", b"text", drone)), 10
    ):
        found += track(number, handler, entry, sample, at + len(samples))
        samples += sample
    return found, samples


def with_private_data(data):
    """The same video with private data in all of these places."""
    (_, start, inner, end) = next(one for one in boxes(data) if one[0] == b"moov")
    assert end == len(data), "the index is not at the end"
    index = data[inner:end]
    for name, private in ((b"VideoHandler", SECRET + b" AVC\0\0"), (b"libx264", SECRET + b" ")):
        index = index.replace(name, private)  # names of the tracks and of the encoder
    samples_at = start + len(box(b"moov", index, user_data(), key_data(), tracks(0)[0])) + 8
    found, samples = tracks(samples_at)
    moov = box(b"moov", index, user_data(), key_data(), found)
    rest = data[:start].replace(b"x264 - core", SECRET + b" core")  # cameras write into the stream, too
    return rest + moov + box(b"mdat", samples) + box(b"uuid", XMP_ID, XMP)
