"""Files in older encodings give the right letters, or are refused."""

import pytest

from node.runtime.text_encodings import UnknownEncoding, read_text


@pytest.mark.parametrize(
    ("language", "text", "encodings"),
    [
        ("de", "Die Brücke ist schön, sagt Émile.", "cp1252 mac_roman cp850 utf-16-le utf-16-be"),
        ("en", "Ça va—Zoë’s café has ¾ of it.", "cp1252"),
        ("sw", "Karibu, José.", "cp1252"),
        ("fr", "L’été est déjà fini.", "cp1252 mac_roman"),
        ("pl", "Gęś śpi, a mąż czyta książkę.", "cp1250 iso8859_2 cp852"),
        ("cs", "Naše žena šla přes řeku.", "cp1250 iso8859_2"),
        ("sr-Latn", "Večeras ćemo šetati.", "cp1250"),
        ("sr", "Вечерас ћемо шетати.", "cp1251"),
        ("ru", "Завтра будет хорошая погода.", "cp1251 koi8_r cp866 iso8859_5"),
        ("ru", "ЗАВТРА БУДЕТ ХОРОШАЯ ПОГОДА", "cp1251"),
        ("el", "Άνοιξε την πόρτα.", "cp1253 iso8859_7"),
        ("tr", "Işık söndü, çocuğu uyandır.", "cp1254"),
        ("he", "בוקר טוב לכולם", "cp1255"),
        ("ja", "明日は晴れるでしょう。", "cp932 euc_jp iso2022_jp"),
        ("zh", "明天我們一起去學校。", "big5"),
        ("zh", "明天我们一起去学校。", "gbk"),
        ("ko", "내일 학교에 갑니다.", "cp949"),
        ("", "Tomáš;Dvořák Věra;Němcová", "cp1250"),
        ("", "Ivan;Kovačić Đuro;Perić", "cp1250"),
        ("", "Győző;Szűcs Ödön;Erdős", "cp1250"),
        ("", "Søren;Müller Hélène;Peña João;Åberg", "cp1252"),
        ("ces", "Přijďte včas.", "cp1250"),
        ("und", "Přijďte včas.", "cp1250"),
        ("cnr", "Brod će krenuti, čekaj.", "cp1250"),
        ("it", "È già partito, però.", "cp1252 cp850"),
        *(("", name, "cp1252") for name in ("Benoît", "Anaïs", "Øystein")),
        ("", "Pat;O’Neil", "cp1252"),
        ("", "Γιώργος;Παπαδάκης", "cp1253"),
        ("", "花子;山田 一郎;佐藤", "cp932"),
    ],
)
def test_older_encodings_are_found(language, text, encodings):
    for encoding in encodings.split():
        assert read_text(f"1\r\n{text}\r\n".encode(encoding), language).text == f"1\r\n{text}\r\n", encoding


def test_an_old_line_spoils_no_others():
    raw = "Schöne Grüße\n".encode() + "© Käthe\n".encode("cp1252")
    assert read_text(raw, "de").text == "Schöne Grüße\n© Käthe\n"


def test_text_of_another_language_is_refused():
    with pytest.raises(UnknownEncoding, match="save it as UTF-8"):
        read_text("Завтра будет хорошая погода.".encode("cp1251"), "en")


def test_equally_good_readings_are_refused():
    with pytest.raises(UnknownEncoding, match="Ayşe"):
        read_text("Ayşe".encode("cp1254"))
