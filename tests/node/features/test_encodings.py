"""JSON and forms in the encodings that Windows, old programs and simple scripts send."""

import gzip
import json

import pytest

from tests.node.cases import case
from tests.node.node_fixture import picture

BODY = {"text": "Schönes Licht."}


@pytest.mark.slow
async def test_json_in_a_declared_encoding_is_read(node):
    ada = await node.sign_up("ada")
    post = await ada.post_photo()
    for raw, kind in (
        (json.dumps(BODY, ensure_ascii=False).encode("utf-8-sig") + b"\r\n", "application/json"),
        (json.dumps(BODY, ensure_ascii=False).encode("utf-16"), "Application/JSON; Charset=UTF-16"),
        (json.dumps(BODY, ensure_ascii=False).encode("utf-16-le"), "application/json; charset=UTF-16LE"),
        (json.dumps(BODY, ensure_ascii=False).encode("cp1252"), "application/json; charset=ISO-8859-1"),
        (json.dumps(BODY, ensure_ascii=False).encode(), "application/json; charset=ISO-8859-1"),
    ):
        with case(raw):
            made = await ada.call(
                "POST", f"/v1/posts/{post['id']}/comments", content=raw, headers={"Content-Type": kind}
            )
            assert made["text"] == BODY["text"]


async def test_line_ends_and_tabs_of_other_programs_are_converted_in_profiles(node):
    ada = await node.sign_up("ada")
    changed = await ada.call("PATCH", "/v1/users/me", json={"bio": "sun\r\nsea\rsand\tsalt"})
    assert changed["bio"] == "sun\nsea\nsand salt"


async def test_json_in_an_unknown_encoding_is_refused_with_the_reason(node):
    ada = await node.sign_up("ada")
    text = json.dumps({"bio": "Schön"}, ensure_ascii=False)
    for raw, word in (
        (text.encode("utf-16"), "UTF-16"),
        (text.encode("utf-16-le"), "UTF-16"),
        (text.encode("cp1252"), "Windows-1252"),
        (gzip.compress(text.encode()), "gzip"),
    ):
        answer = await ada.ask("PATCH", "/v1/users/me", content=raw)
        assert (answer.status_code, answer.json()["code"]) == (400, "malformed_json")
        assert word in answer.json()["detail"]


async def test_a_photo_can_be_sent_without_a_file_name(node):
    ada = await node.sign_up("ada")
    lines = (
        b'--x\r\nContent-Disposition: form-data; name="photo"\r\n\r\n' + picture() + b"\r\n"
        b'--x\r\nContent-Disposition: form-data; name="caption"; filename="c.txt"\r\n\r\n'
        b"\xef\xbb\xbfHi\r\n--x--\r\n"
    )
    headers = {"Content-Type": "Multipart/Form-Data; boundary=x"}
    made = await ada.call("POST", "/v1/photos", content=lines, headers=headers)
    assert (await ada.call("GET", f"/v1/posts/{made['photo_id']}"))["caption"] == "Hi"
