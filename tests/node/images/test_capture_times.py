"""Old pictures keep the date that their archive gave them, however little of it is known."""

import pytest

from node.images import exif, xmp
from node.social.records import ExactTime
from tests.node.images.sample_images import encode
from tests.node.images.test_metadata import iptc_sets, jpeg, packet, png, read
from tests.node.images.test_more_formats import halves, saved
from tests.node.images.test_photo_facts import tags

SCAN, SCANNED = "2024:03:09 14:00:00", "2024-03-09T14:00:00"
CONTAINERS = {
    "jpeg": lambda text: jpeg(xmp=text),
    "png": lambda text: png("XML:com.adobe.xmp", text.decode(), "add_itxt"),
    "tiff": lambda text: saved(halves(), "TIFF", tiffinfo={exif.XMP: text}),
    "webp": lambda text: saved(halves(), "WEBP", xmp=text),
    "heic": lambda text: encode(halves(), "heic", xmp=text),
    "avif": lambda text: encode(halves(), "avif", xmp=text),
}


def created(text, more=""):
    return packet(f'xmlns:ps="{xmp.PHOTOSHOP}" ps:DateCreated="{text}" {more}')


def time_of(data):
    details = read(data)
    return details.facts.taken, details.exact_time


@pytest.mark.parametrize(("text", "taken", "exact"), [
    *((text, "1954", None) for text in ("1954", "1954-00-00", "1954-00", "1954-00-00T00:00:00Z", " 1954 ")),
    *((text, "1954-07", None) for text in ("1954-07", "1954:7", "1954-07-00", "195407", "19540700")),
    *((text, "1954-07-21", None) for text in ("19540721", "1954-07-21+02:00", "1954-07-21Z")),
    ("2007-11-19T10:30-08:00", "2007-11-19T10:30:00", ExactTime(-480)),
    ("2007-11-19T10:30+0530", "2007-11-19T10:30:00", ExactTime(330)),
    ("2007-11-19T10:30Z", "2007-11-19T10:30:00", ExactTime(0)),
    ("2007:11:19-10:30", "2007-11-19T10:30:00", None),
    ("1954-07-21-08:00", "1954-07-21", None),
    ("1954-07-21T10+02:00", "1954-07-21T10:00:00", ExactTime(120)),
    ("1954-07-21T10-0800", "1954-07-21T10:00:00", ExactTime(-480)),
    ("2007-11-19-10-30-08", "2007-11-19T10:30:08", None),
    ("20071119T103008+01", "2007-11-19T10:30:08", ExactTime(60)),
    *((text, SCANNED, None) for text in ("0000", "1700", "1954-13", "1954-02-30", "1950s", "1954-1956", "")),
])  # fmt: skip
def test_dates_in_xmp_come_before_the_scan(text, taken, exact):
    assert time_of(jpeg(exif=tags(x9004=SCAN), xmp=created(text))) == (taken, exact)


@pytest.mark.parametrize("name", CONTAINERS)
def test_a_month_in_any_format(name):
    text = packet(inner=f'<DateCreated xmlns="{xmp.PHOTOSHOP}">1954-07</DateCreated>')
    assert time_of(CONTAINERS[name](text)) == ("1954-07", None)


@pytest.mark.parametrize(("day", "hour", "taken", "exact"), [
    (b"19690721", b"", "1969-07-21", None),
    (b"19690700", b"", "1969-07", None),
    (b"19690000", b"120000+0000", "1969", None),
    (b"1969", b"120000", "1969", None),
    (b"1969-07-21", b"000000+0000", "1969-07-21", None),
    (b"19690721", b"999999", "1969-07-21", None),
    (b"19690721", b"025615-0500", "1969-07-21T02:56:15", ExactTime(-300)),
    (b"19690721", b"0256", "1969-07-21T02:56:00", None),
    (b"00000000", b"025615", SCANNED, None),
    (b"19700101", b"", SCANNED, None),
    (b"20240309", b"", SCANNED, None),
    (b"20240000", b"", "2024", None),
])  # fmt: skip
def test_dates_in_iptc_come_before_the_scan(day, hour, taken, exact):
    assert time_of(jpeg(exif=tags(x9004=SCAN), extra=iptc_sets({55: day, 60: hour}))) == (taken, exact)


@pytest.mark.parametrize("text", ["1954:00:00 00:00:00", "1954:  :     :  :  ", "1954"])
def test_a_year_in_exif_is_no_standard_fact(text):
    details = read(jpeg(exif=tags(x9003=text, x9004=SCAN)))
    assert (details.facts.taken, details.standard_facts.taken) == ("1954", SCANNED)


@pytest.mark.parametrize(("original", "text", "taken"), [
    (SCAN, "1954", "1954"),
    *((SCAN, text, SCANNED) for text in ("2024", "2023-12-31", "2026", "1970-01-01T00:00:00")),
    ("1975:06:01 12:00:00", "1954", "1975-06-01T12:00:00"),
])  # fmt: skip
def test_only_a_much_older_date_replaces_the_time_of_a_device(original, text, taken):
    assert time_of(jpeg(exif=tags(x9003=original, x9004=SCAN), xmp=created(text))) == (taken, None)


@pytest.mark.parametrize(("device", "of_2019"), [
    ({"x010F": "Canon", "x0110": "Canon EOS R5"}, SCANNED),
    ({"x8827": 100}, SCANNED),
    ({"x010F": "Canon", "x0110": "CanoScan 9000F"}, "2019-01-01"),
    ({}, "2019-01-01"),
])  # fmt: skip
def test_a_camera_keeps_its_time_unless_it_copies_an_old_print(device, of_2019):
    block = tags(x9003=SCAN, x9004=SCAN, **device)
    assert time_of(jpeg(exif=block, extra=iptc_sets({55: b"20190101"})))[0] == of_2019
    assert time_of(jpeg(exif=block, xmp=created("2000-01-01T00:03")))[0] == SCANNED
    assert time_of(jpeg(exif=block, xmp=created("1954")))[0] == "1954"


def test_the_first_day_of_a_calendar_counts_in_exif_or_alone():
    assert time_of(jpeg(exif=tags(x9003="1980:01:01 12:00:00", x9004=SCAN)))[0] == "1980-01-01T12:00:00"
    assert time_of(jpeg(xmp=created("2000-01-01T00:03")))[0] == "2000-01-01T00:03:00"


def test_the_other_dates_of_xmp():
    assert time_of(jpeg(xmp=created("1954", f'exif:DateTimeOriginal="{SCANNED}"')))[0] == "1954"
    of_file = packet('xmlns:x="http://ns.adobe.com/xap/1.0/" x:CreateDate="1954"')
    assert time_of(jpeg(exif=tags(x9004=SCAN), xmp=of_file))[0] == "1954"
    assert time_of(jpeg(exif=tags(x9003=SCAN), xmp=of_file))[0] == SCANNED
