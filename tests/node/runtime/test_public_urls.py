"""Where clients may continue, and send their session."""

import pytest

from node.runtime.public_urls import alternatives


@pytest.mark.parametrize(
    ("own", "other", "is_safe"),
    [
        ("https://a.example", "https://b.example/photos", True),
        ("https://a.example/", "https://a.example", False),  # the same
        ("https://a.example", "http://b.example", False),
        ("http://10.0.0.1:8000", "http://10.0.0.2:8000", True),
        ("http://10.0.0.1:8000", "https://b.example", True),
        ("http://127.0.0.1:8000", "http://127.0.0.1:8001", True),
        ("http://localhost:8000", "http://[::1]:8001", True),
        ("http://10.0.0.1:8000", "http://127.0.0.1:8000", False),
        ("http://127.0.0.1:8000", "http://10.0.0.1:8000", False),
        ("http://10.0.0.1:8000", "http://0.0.0.0:8000", False),
        ("http://10.0.0.1:8000", "http://169.254.1.1", False),
        ("https://a.example", "https://me@b.example", False),
        ("https://a.example", "javascript:alert(1)", False),
        ("https://a.example", "https://b.example/?to=", False),
        ("https://a.example", "https://[b", False),
        ("https://a.example", "", False),
        ("", "https://b.example", False),
    ],
)
def test_only_equally_safe_urls_are_used(own, other, is_safe):
    assert alternatives(own, [other, other]) == ((other,) if is_safe else ())
