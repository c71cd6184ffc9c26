"""Drawn landscapes as the files that a photographer has: with dates, captions, and in several formats."""

from io import BytesIO

import pillow_heif
from PIL import ExifTags, Image

from cli.drawings import landscape

SIZES = ((1200, 800), (800, 1000), (1200, 900), (1400, 790), (1000, 1000))
XMP = """<x:xmpmeta xmlns:x="adobe:ns:meta/"><rdf:RDF xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#">
<rdf:Description xmlns:dc="http://purl.org/dc/elements/1.1/">
<dc:description><rdf:Alt><rdf:li xml:lang="x-default">{caption}</rdf:li></rdf:Alt></dc:description>
<dc:subject><rdf:Bag>{keywords}</rdf:Bag></dc:subject>
</rdf:Description></rdf:RDF></x:xmpmeta>"""


def _drawing(number):
    return Image.open(BytesIO(landscape(number, SIZES[number % len(SIZES)])))


def _encoded(picture, kind, **options):
    file = BytesIO()
    picture.save(file, kind, **options)
    return file.getvalue()


def dated(number, day):
    """Return a JPEG file that was taken on a day such as `2024:05:18`."""
    exif = Image.Exif()
    exif.get_ifd(ExifTags.IFD.Exif)[ExifTags.Base.DateTimeOriginal] = f"{day} 08:{number % 60:02}:00"
    return _encoded(_drawing(number), "JPEG", quality=95, exif=exif)


def captioned(number, caption, keywords):
    items = "".join(f"<rdf:li>{keyword}</rdf:li>" for keyword in keywords)
    xmp = XMP.format(caption=caption, keywords=items).encode()
    return _encoded(_drawing(number), "JPEG", quality=95, xmp=xmp)


def in_format(number, name):
    """Return a file for a browser's file field, in the format of its name."""
    pillow_heif.register_heif_opener()
    kind = Image.registered_extensions()["." + name.rpartition(".")[2].lower()]
    return {"name": name, "mimeType": Image.MIME[kind], "buffer": _encoded(_drawing(number), kind)}
