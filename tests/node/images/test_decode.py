"""Invalid images are refused with a reason that users understand, before they cost much time or memory."""

import random
import time
from base64 import b85decode
from io import BytesIO
from zipfile import ZipFile

import pytest
from PIL import Image, ImageFile
from PIL.PngImagePlugin import PngInfo

from node.images import decode as decoder
from node.images import jpeg
from node.images.decode import FRAMES_MAX, PIXELS_MAX, decode, enough
from node.images.jpeg import SCANS_MAX
from node.images.variant_specs import ImageRefused
from tests.node.images.sample_images import (
    FORMATS,
    animated,
    claims,
    encode,
    gif_of,
    photo,
    png_bomb,
    progressive_with_scans,
    sample,
)

# The worker suppresses these warnings, but pytest enables them again.
pytestmark = [
    pytest.mark.filterwarnings("ignore:Corrupt EXIF data:UserWarning"),
    pytest.mark.filterwarnings("ignore::PIL.Image.DecompressionBombWarning"),
]


def zip_file():
    file = BytesIO()
    with ZipFile(file, "w") as archive:
        archive.writestr("photo.jpg", b"not a photograph")
    return file.getvalue()


@pytest.mark.parametrize("name", FORMATS)
def test_valid_samples_of_all_formats_are_decoded(name):
    original = decode(sample(name))
    assert (original.width, original.height) == (203, 151)
    assert original.passed_over == ()


@pytest.mark.parametrize(
    "data",
    [b"<!DOCTYPE html><html><body>photo.jpg</body></html>", zip_file(), b"\x00" * 1000, b"\xff\xd8"],
    ids=["html", "zip", "zeros", "marker"],
)
def test_other_files_are_refused(data):
    with pytest.raises(ImageRefused, match=r"not a supported image.*send JPEG, PNG"):
        decode(data)


def test_an_empty_file_is_refused():
    with pytest.raises(ImageRefused, match="empty"):
        decode(b"")


@pytest.mark.parametrize("name", FORMATS)
@pytest.mark.parametrize("part", [0.03, 0.2, 0.5, 0.9, 0.99])
def test_a_truncated_image_is_refused(name, part):
    whole = sample(name)
    with pytest.raises(ImageRefused, match="damaged or cut short"):
        decode(whole[: int(len(whole) * part)])


@pytest.mark.parametrize("name", FORMATS)
def test_a_header_without_pixels_is_refused(name):
    with pytest.raises(ImageRefused, match="damaged or cut short"):
        decode(sample(name)[:32])


@pytest.mark.parametrize("name", FORMATS)
def test_a_header_followed_by_garbage_is_refused(name):
    with pytest.raises(ImageRefused, match="damaged or cut short"):
        decode(sample(name)[:32] + random.Random(7).randbytes(20_000))


def test_a_flipped_bit_in_the_pixels_of_a_png_is_detected():
    data = bytearray(sample("png"))
    data[len(data) // 2] ^= 0x10
    with pytest.raises(ImageRefused, match="PNG image is damaged"):
        decode(bytes(data))


def test_a_palette_picture_without_a_palette_is_refused():
    whole = encode(photo(40, 30).quantize(8), "png")
    start = whole.index(b"PLTE") - 4
    end = start + 12 + int.from_bytes(whole[start : start + 4], "big")
    with pytest.raises(ImageRefused, match="PNG image is damaged"):
        decode(whole[:start] + whole[end:])


@pytest.mark.parametrize("name", ["avif", "heic"])
def test_a_container_with_an_invalid_index_is_refused(name):
    data = sample(name)
    at = data.index(b"iloc") + 4
    with pytest.raises(ImageRefused, match="damaged or cut short"):
        decode(data[:at] + b"\xff" * 30 + data[at + 30 :])


@pytest.mark.parametrize("name", FORMATS)
def test_a_header_that_claims_too_many_pixels_is_refused_before_decoding(name):
    bomb = claims(name, 16_000, 16_000)  # 256 megapixels
    started = time.process_time()
    with pytest.raises(ImageRefused, match=r"more than [12]00 megapixels"):
        decode(bomb)
    assert time.process_time() - started < 0.5  # decoding 256 megapixels takes seconds


def test_a_valid_image_with_too_many_pixels_is_refused():
    with pytest.raises(ImageRefused, match="more than 100 megapixels"):
        decode(png_bomb(20_000, 20_000))


@pytest.mark.slow
def test_an_image_with_exactly_the_maximum_number_of_pixels_is_accepted():
    assert decode(png_bomb(10_000, PIXELS_MAX // 10_000)).width == 10_000
    with pytest.raises(ImageRefused, match="megapixels"):
        decode(png_bomb(10_000, PIXELS_MAX // 10_000 + 1))


@pytest.mark.slow
def test_an_animation_with_too_many_frames_is_refused():
    with pytest.raises(ImageRefused, match="more than 1000 frames"):
        decode(animated("avif", FRAMES_MAX + 1))


@pytest.mark.parametrize("name", ["webp", "png", "gif"])
def test_later_frames_of_an_animation_are_not_decoded(name):
    film = gif_of(1_000_000) if name == "gif" else animated(name, FRAMES_MAX + 1)
    started = time.process_time()
    assert decode(film).width in (1, 16)
    assert time.process_time() - started < 0.5


@pytest.mark.parametrize("name", ["gif", "webp", "png", "avif"])
def test_the_first_frame_of_an_animation_is_decoded(name):
    first, second = Image.new("RGB", (40, 30), (250, 0, 0)), Image.new("RGB", (40, 30), (0, 0, 250))
    original = decode(encode(first, name, save_all=True, append_images=[second]))
    red, _, blue = original.picture.convert("RGB").getpixel((20, 15))
    assert red > 200 and blue < 60


def test_only_the_scans_of_the_main_picture_are_counted():
    """Phones store videos after a photo and thumbnails before it. Their bytes can look like scans of the
    photo."""
    film = b"\x00\x00\x00\x18ftypmp42" + b"\xff\xda" * 500
    exif = b"Exif\x00\x00" + b"\xff\xda\xff\xd9" * 200
    plain = encode(photo(64, 48), "jpeg")
    with_thumbnail = plain[:2] + b"\xff\xe1" + (len(exif) + 2).to_bytes(2, "big") + exif + plain[2:]
    assert jpeg.read(with_thumbnail + film).scan_count == 1
    assert decode(plain + film).picture.size == (64, 48)
    assert jpeg.read(progressive_with_scans(photo(64, 64), 30)).scan_count >= 30


def test_a_jpeg_with_too_many_scans_is_refused():
    endless = progressive_with_scans(photo(64, 64), SCANS_MAX + 1)
    with pytest.raises(ImageRefused, match="more than 100 scans"):
        decode(endless)
    scan = endless.index(b"\xff\xda")
    with pytest.raises(ImageRefused, match="more than 100 scans"):
        decode(endless[:scan] + b"rubbish" + endless[scan:])  # decoders skip the inserted bytes


@pytest.mark.slow
def test_a_large_jpeg_is_decoded_at_reduced_size():
    original = decode(encode(photo(4_000, 1_000), "jpeg"))
    assert (original.width, original.height) == (4_000, 1_000)
    assert original.picture.size == (2_000, 500)


@pytest.mark.parametrize(
    ("size", "least"),
    [
        ((4000, 3000), (1080, 810)),
        ((800, 600), (800, 600)),
        ((9000, 600), (2250, 150)),
        ((9000, 100), (9000, 100)),
    ],
)
def test_the_reduced_size_is_sufficient_for_all_variants(size, least):
    assert enough(*size) == least
    assert enough(*size[::-1]) == least[::-1]


@pytest.mark.parametrize("block", [b"Exif\x00\x00II*\x00\xff\xff\xff\xff", b"Exif\x00\x00what is this"])
def test_damaged_exif_is_ignored(block):
    assert decode(encode(photo(50, 40), "jpeg", exif=block)).orientation == 1


def test_unreadable_exif_is_ignored_and_reported():
    text = PngInfo()
    text.add_text("Raw profile type exif", "\nexif\n4\nnot hexadecimal")
    original = decode(encode(photo(50, 40), "png", pnginfo=text))
    assert original.orientation == 1
    assert original.passed_over == ("unreadable EXIF: ValueError",)


@pytest.mark.parametrize("value", [0, 9, 65_535])
def test_an_invalid_orientation_is_ignored_and_reported(value):
    exif = Image.Exif()
    exif[0x0112] = value
    original = decode(encode(photo(50, 40), "jpeg", exif=exif.tobytes()))
    assert original.orientation == 1
    assert "orientation" in original.passed_over[0]


# Gradients from red to blue, 24 × 16 pixels, by cjpeg of libjpeg-turbo.
ARITHMETIC = (
    "|JeWF01!$>Nk#wx0RR9200961|JwjV01XKW3knDg3knMk4h;_zAQcl55)&sJ9v2`kDKRiEDJ?8BI!Zn>HbyrrEkIX6ModmpQ&KWM"
    "T47pHU`kO^PygEhLjevB4iga*CKVMXPc<zyPft%zPft%zPft%zPft%zPft%zPft%zPft%zPft%zPft%zPft%zPft%zPft%zPf!2J"
    "01*fP5C9kh0U`hb5di}c0sqVZ3IGrg1pyEd1^?Or3<CiG0ucid06zf#0CMoZF*s9HXtkeuQ$5dNUf-"
    "Im7YPNEDtAj_ga)RhjJ|22{31(hM@CHfjaPCQMwp*j5&r;!Y;iK<Afw{2CH&unG*<I~|Je"
)
LOSSLESS = (
    "|JeWT01iQ9Z(?NtWB>pF0095P01*fP5C9khQV{@05dcCF0RO}Q8~^|V0RaI40RaF200000000041p@*G0S5^G+5ij#QUFH)LI42("
    "0R6N1{{Zo-WK7M{HO#}I{*3!RY+S%<c~<!`b3R2H^-hWX6_hZz>tZwxRL8uw$-qf*R|(69z)+=;OW}&c9*F23Y(Zkw;+2s(G-"
    "XrCW_74j`;2PaRal+yekk?gf6AoghJ2y(;JaZIcj)a=52YFf4hJ(kxKengb?2tm_{zxZYt^ch{t?oP4;!*!Ja^<0#DRYzT6{qf=R"
    "_`v;8*x8>0jYXqpVH+37+MI_EWCDPx|xzjj79G-<*%=Z6_`+u64Rcv+?99!!pHGIrT$si%2-"
    "4Wa(XlZHhg8r}m8=cVCXAEiH_n%GCz=!A|0}>TUV|06K&AHI?Uur4u2I>QChP!Aqi$BiNN9k7sF?o@Sli=*7)x8h7av*>lb$I?Ww"
    ";?lm8k<^0v9{M@m>f_^a8khCJN!#iV$n|flF#B7V%8L({EZ*juv4Q^wJ=iMn!V@%g)H{xuC3!i)P$G`X`3B5k!B_2Hve9qjP@V`i"
    "<$sgeD@)r!JlFofC<aJbI*w&Zl#(p^O$)0uOHppH^)?#gU<~C!{^Gf~gjoeOC=riR0rvCt_Iz-"
    "#ym2GEwEVxi^V6Nkw9r_~{_U%?NvWtl^9BZ;|HgQLD*!c^aXAi9^v#iv0+9s<b<IR{TYEHU*ht~f9ImMEGV@-"
    "?fZ%DyoFK|qswG7#FY$K{&+p8W|o>HlIOFhz=2RV6RjGs6*_`Kt<qs$X046sdDN{K&`_hP`0q9J-"
    "Qyqx*zQ`xcq06r?%_tD9(IpwO<pEUzsJpu|RhYB3(DA6%f9gkqSDdUDu5eTulSJV+TAFsUa^i#kKIZAh-"
    "*N=*ND0nI3?b9barKel-{N%KSPQ57_kgfyFi_RN--^`yXiOn^ne0<IA^wW4%we`MQx1O<=3TN_a*e{dDbp~iQvh3-"
    "``SzjaD;vBwB)!Pjq&i&kvCA5nd>nv9yf1E)s8niAlP3eojyNZ)#%PsUH(0U&FKOkM`JdeCY_io2DT(GeI7_2Q<oTtBcHgd(#z`;"
    "&aCwm6ac+~X$=F^7#y+u^40qZ%t7GpNd~)f_hBL&sC*W3#_Z7Z$u~Yxq"
)


@pytest.mark.parametrize("packed", [ARITHMETIC, LOSSLESS])
def test_a_jpeg_with_unusual_coding_is_decoded(monkeypatch, packed):
    expected = decode(b85decode(packed)).picture
    assert expected.size == (24, 16)
    monkeypatch.setattr(ImageFile, "MAXBLOCK", 100)  # Pillow passes a file to the decoder in such pieces
    assert decode(b85decode(packed)).picture == expected
    monkeypatch.setattr(decoder, "enough", lambda *_: (6, 4))
    assert decode(b85decode(packed)).picture.size == ((6, 4) if packed is ARITHMETIC else (24, 16))


def test_a_jpeg_with_twelve_bits_is_refused_with_the_reason():
    data = sample("jpeg")
    at = data.index(b"\xff\xc0") + 4
    with pytest.raises(ImageRefused, match="12 bits per colour"):
        decode(data[:at] + b"\x0c" + data[at + 1 :])
