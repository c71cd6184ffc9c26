"""Texts in the encodings of older systems, and the fields of agencies."""

import pytest

from node.images import probe, xmp
from node.images.descriptions import credit_properties
from tests.node.images.test_metadata import iim, iptc_sets, jpeg, packet, png, read
from tests.node.images.test_more_formats import halves, saved
from tests.node.images.test_photo_facts import tags

TEXTS = [
    ("mac_roman", "Schülerinnen überqueren die Brücke vor dem größten Gebäude.", "Bildbüro Süd"),
    ("mac_roman", "Les élèves préparent la fête à l’école.", "Hélène"),
    ("mac_roman", "Niños en la estación", "José García"),
    ("mac_roman", "Am Hafen", "Jörg"),
    ("cp1251", "Школьники идут по мосту через реку.", "Фотоклуб школы"),
    ("koi8_r", "Школьники идут по мосту через реку.", "Фотоклуб"),
    ("cp1250", "Uczniowie przechodzą przez most w Łodzi.", "Michał Żak"),
    ("cp1250", "Žáci přecházejí přes řeku u města.", "Jiří"),
    ("cp1250", "Elevii şcolii", "Ştefan Ţiriac"),
    ("cp1250", "Diákok a hídon, ősszel", "Győző"),
    ("cp1254", "Portrait", "Ayşe Yılmaz"),
    ("cp1257", "Mokiniai eina per tiltą", "Žukaitė"),
    ("cp850", "Schülerinnen überqueren die Brücke", "Büro Süd"),
    ("mac_roman", "Portrait", "Páez"),
    ("cp1252", "Alþingi, Mývatn og Þórsmörk: íþróttir við Húnaþing", "Guðrún Müller"),
    ("cp1252", "Dªmaria señora", "Ada"),
    ("cp1252", "1ªedición, Nºuno, 25ºC, Camões", "MªJosé"),
    *(("cp1252", "Portrait", name) for name in ("Moršnik", "Kršnik", "Ðoko", "Tõnu", "Energiø")),
    ("cp1253", "Οι μαθητές περνούν τη γέφυρα.", "Νίκος"),
    ("cp1254", "Öğrenciler köprüden karşıya geçiyor, yağmur başladı.", "Işık Doğan"),
    ("cp1255", "תלמידים חוצים את הגשר בדרך לבית הספר", "דוד כהן"),
    ("cp1256", "الطلاب يعبرون الجسر في الصباح", "أحمد"),
    ("cp932", "生徒たちが橋を渡っています。", "山田"),
    ("gbk", "学生们正在过桥，前往学校参加活动。", "王明"),
    ("cp949", "학생들이 다리를 건너고 있습니다.", "김민수"),
    *((name, "Grüße aus Århus – 25 °C, “très” schön", "Núñez") for name in ("cp1252", "utf-8")),
    *(
        ("cp1252", "Portrait", name)
        for name in ("©Ada", "© Søren", "Miloš Žižek", "Guðrún", "Œuvre", "O’Neil", "Krško", "Foto:©Al")
    ),
]


@pytest.mark.parametrize(("encoding", "caption", "creator"), TEXTS)
def test_iptc_and_exif_in_the_encoding_of_any_system(encoding, caption, creator):
    text, name = caption.encode(encoding), creator.encode(encoding)
    files = jpeg(extra=iptc_sets({80: name, 120: text})), jpeg(exif=tags(x010E=text, x013B=name))
    for data in (*files, jpeg(exif=tags(x9286=b"ASCII\0\0\0" + text, x013B=name))):
        description = read(data).description
        assert (description.caption, description.creator) == (caption, creator)
    assert all(f">{creator}<" in credit_properties(data, probe.JPEG) for data in files)


def test_older_texts_in_other_formats():
    caption = "Школьники идут по мосту"
    text = caption.encode("cp1251")
    block = iim({120: text})
    for data in (
        saved(halves(), "TIFF", tiffinfo={0x83BB: block}),
        png("Raw profile type iptc", f"\niptc\n {len(block)}\n{block.hex()}\n"),
        saved(halves(), "WEBP", exif=tags(x010E=text)),
        jpeg(comment=text),
    ):
        assert read(data).description.caption == caption


def test_a_declaration_or_a_copy_in_unicode_decides():
    name = "Niğde".encode("cp1254")
    declared = iptc_sets({80: name}, envelope=iim({90: b"\x1b-M"}, record=1))
    assert read(jpeg(extra=declared)).description.creator == "Niğde"
    copied = jpeg(extra=iptc_sets({80: name, 120: "Ağ".encode("cp1254")}), xmp=packet(caption="Ağ"))
    assert read(copied).description.creator == "Niğde"


HEADLINE = "New bridge opens"


@pytest.mark.parametrize(("title", "headline", "offered"), [
    *(
        (title, HEADLINE, HEADLINE)
        for title in ("", "20481234", "AP 2048123", "BER104", "Job 4711", "2048-12", "GERMANY-BRIDGE/")
    ),
    *((title, HEADLINE, title) for title in ("Dawn", "Summer 1998", "Saint-Malo", "2024年春节", "DAY ONE")),
    ("20481234", "", ""), ("1984", "", "1984"), ("U2", "", "U2"),
])  # fmt: skip
def test_the_headline_replaces_a_job_number(title, headline, offered):
    in_xmp = packet(f'xmlns:ps="{xmp.PHOTOSHOP}" dc:title="{title}" ps:Headline="{headline}"')
    for data in (jpeg(xmp=in_xmp), jpeg(extra=iptc_sets({5: title.encode(), 105: headline.encode()}))):
        assert read(data).description.title == offered


def test_the_credit_line_of_iptc_is_kept():
    data = jpeg(extra=iptc_sets({110: "Bildbüro Süd & Co".encode("mac_roman"), 90: b"Kiel"}))
    texts, _ = xmp.texts(xmp.write({}, credits=credit_properties(data, probe.JPEG)), 100)
    assert texts == {f"{{{xmp.PHOTOSHOP}}}Credit": ["Bildbüro Süd & Co"]}
