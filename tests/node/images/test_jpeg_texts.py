"""Texts in JPEG files: the promised length, and gain maps that are still found."""

from io import BytesIO

from PIL import Image

from node.images import jpeg_texts, private_jpeg, xmp
from tests.node.node_fixture import picture


def test_a_file_with_a_gain_map_keeps_one_packet_and_a_right_index():
    gain_map, element = picture((9, 9, 9)), jpeg_texts.description("Bridge", ["a"])
    packet = xmp.write({(xmp.GAIN_MAP, "Version"): ("1.0",)}, len(gain_map))
    stored = private_jpeg._with_index(private_jpeg._read(picture(), 0), packet, False, [gain_map])
    sent = jpeg_texts.with_description(stored, element)
    assert len(sent) == len(stored) + jpeg_texts.growth(element) and sent.count(b"<x:xmpmeta") == 1
    first, second = Image.open(BytesIO(sent))._getmp()[private_jpeg.ENTRIES]
    assert sent[first["Size"] :] == gain_map and second["Size"] == len(gain_map)
    assert private_jpeg._read(sent, 0).offsets == (first["Size"],)
