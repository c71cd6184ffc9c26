"""The shapes in which other servers write the same thing."""

import pytest

from node.features.federation import parsing
from node.features.federation.addresses import origin_of, registered_domain
from node.features.federation.remote_text import text_of
from tests.fuzz import activities

NOTE = {"id": "https://a.example/1", "type": "Note", "attributedTo": "https://a.example/sam"}
PHOTO = "https://cdn.example/1.jpg"


def note(**fields):
    return parsing.parse_note({**NOTE, **fields}, "our.example")


@pytest.mark.parametrize(
    ("html", "text"),
    [
        ("<p>One<br>two\n</p><p>Three &amp; <b>four</b></p>", "One\ntwo\n\nThree & four"),
        ("One\ntwo", "One\ntwo"),
        ("<b>If</b> a<b, ask R&D", "If a<b, ask R&D"),
        ('One<a b=">" <a b=">" ', "One"),
        ("<script>alert(1)</script>&lt;b&gt;<img src=x alt=':wave:'>&#1;ada\0", "<b>:wave:ada"),
        ("<iframe src=x><p>a</p></iframe><textarea>b <b>c</b>", "a\n\nb c"),
        ("<ul><li>a</li><li>b</li></ul>", "• a\n• b"),
        (
            '<a href="https://b.example/long/path"><span>b.example/lo</span>…</a>',
            "https://b.example/long/path",
        ),
        ('<a href="https://evil.example">bank.example</a>', "bank.example (https://evil.example)"),
        (
            '<a href="javascript:alert(1)">here</a> <a href="https://a.example/tags/x">#<b>x</b></a>',
            "here #x",
        ),
        ('<a href="https://b.example/@kim">@<span>kim</span></a>', "@kim@b.example"),
        (
            '@<a href="https://our.example/@ada">ada</a> @ada @<i>ada</i>',
            "@ada @ada@a.example @ada@a.example",
        ),
    ],
)
def test_html_becomes_text_and_true_links(html, text):
    assert text_of(html, "a.example", "our.example") == text


@pytest.mark.parametrize(
    "attachment",
    [
        [{"type": "Document", "mediaType": "image/jpeg", "url": PHOTO, "name": "Alt"}],
        {"type": ["Image"], "url": {"type": "Link", "href": PHOTO}, "summary": "Alt", "width": "wide"},
        [
            None,
            {
                "type": "Document",
                "mediaType": "application/octet-stream",
                "url": [PHOTO],
                "nameMap": {"en": "Alt"},
            },
        ],
        {"type": "Link", "href": PHOTO, "mediaType": "image/png", "name": "Alt", "focalPoint": [7, 7]},
    ],
)
def test_the_shapes_of_a_photo(attachment):
    (file,) = note(attachment=attachment).files
    assert (file.url, file.alt, file.is_video, file.width, file.focus) == (PHOTO, "Alt", False, 0, None)


def test_other_shapes():
    assert all(note(cc=name).is_public for name in ("as:Public", ["Public"], {"id": parsing.PUBLIC}))
    assert not note(to=None).is_public
    assert note(content=None, contentMap={"de": "Hallo"}).text == "Hallo"
    group = {"type": "Group", "id": "https://a.example/club"}
    assert (
        note(attributedTo=[group, {"type": "Person", "id": NOTE["attributedTo"]}]).author
        == NOTE["attributedTo"]
    )
    song = note(attachment={"mediaType": "audio/ogg", "url": "https://a.example/1.ogg"})
    assert (song.files, song.text) == ((), "https://a.example/1.ogg")
    assert note(type="Image", url=PHOTO).files[0].url == PHOTO
    assert note(interactionPolicy={"canReply": {"always": NOTE["attributedTo"]}}).comments_off


def test_origins_and_domains():
    assert origin_of("HTTPS://A.example.:443/x") == "https://a.example"
    assert not any(
        map(origin_of, ("https://a.example@b.example/", "https://a.example\\@b", "ftp://a", "https://a:0"))
    )
    hosts = ("a.b.example.org:8443", "photos.club.co.uk", "x.example.de")
    assert list(map(registered_domain, hosts)) == ["example.org", "club.co.uk", "example.de"]


@pytest.mark.slow
def test_damaged_documents_and_signatures_raise_nothing_unexpected():
    assert activities.run(range(200)) > 100
