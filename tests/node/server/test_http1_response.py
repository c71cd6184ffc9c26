"""Responses as bytes: where they end, and that headers cannot add lines."""

import pytest

from node.server.http1_parser import RequestHead
from node.server.http1_response import ResponseWriter, WrongLength


def writer(method=b"GET", version="1.1"):
    return ResponseWriter(RequestHead(method, b"/", version, [], True, False, False, b""))


def begin(writer, status=200, headers=(), whole_length=None, keeps_open=True):
    head = writer.begin(status, list(headers), whole_length=whole_length, keeps_open=keeps_open)
    first, *lines = head.removesuffix(b"\r\n\r\n").split(b"\r\n")
    return first, dict(line.split(b": ", 1) for line in lines)


def test_a_body_that_is_known_has_its_length():
    response = writer()
    first, headers = begin(response, whole_length=5)
    assert first == b"HTTP/1.1 200 OK" and headers[b"content-length"] == b"5"
    assert response.body(b"hello", is_last=True) == b"hello" and response.keeps_open


def test_a_body_of_unknown_length_is_sent_in_chunks():
    response = writer()
    _, headers = begin(response)
    assert headers[b"transfer-encoding"] == b"chunked" and b"content-length" not in headers
    parts = [response.body(b"hello", is_last=False), response.body(b"", is_last=False)]
    assert parts == [b"5\r\nhello\r\n", b""]
    assert response.body(b"!", is_last=True) == b"1\r\n!\r\n0\r\n\r\n"


def test_http_1_0_has_no_chunks():
    response = writer(version="1.0")
    _, headers = begin(response)
    assert headers[b"connection"] == b"close" and not response.keeps_open
    assert response.body(b"hello", is_last=True) == b"hello"
    assert begin(writer(version="1.0"), whole_length=5)[1][b"connection"] == b"keep-alive"


@pytest.mark.parametrize(("method", "status"), [(b"HEAD", 200), (b"GET", 204), (b"GET", 304)])
def test_responses_without_a_body(method, status):
    response = writer(method)
    begin(response, status, [(b"content-length", b"5")] if method == b"HEAD" else [])
    assert response.body(b"hello", is_last=True) == b"" and response.keeps_open


@pytest.mark.parametrize("body", [b"four", b"sixsix"])
def test_a_wrong_length_is_an_error(body):
    response = writer()
    begin(response, headers=[(b"content-length", b"5")])
    with pytest.raises(WrongLength):
        response.body(body, is_last=True)


@pytest.mark.parametrize("value", [b"a\r\nSet-Cookie: b", b"a\nb", b"a\rb", b"a\0b"])
def test_a_header_cannot_add_lines(value):
    with pytest.raises(ValueError, match="line break"):
        begin(writer(), headers=[(b"location", value)])
