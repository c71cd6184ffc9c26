"""Documents of other networks become posts with their dates, texts and files.

The examples have the structure of real archives: those of Instagram as its users describe them, those of
Mastodon and Pixelfed as their source code writes them.
"""

import time

import msgspec
import pytest

from node.features.archives.documents import ArchivedComment
from node.features.imports.formats.activity_streams import focus_at, plain_text
from node.features.imports.formats.documents import DOCUMENTS, READERS
from node.features.imports.formats.instagram import repaired
from node.features.imports.formats.planned import (
    FollowedPerson,
    PlannedCaptions,
    PlannedFile,
    PlannedPost,
    PlannedProfile,
    SkippedItem,
)
from node.features.imports.formats.quotes import own_comments

PUBLIC = "https://www.w3.org/ns/activitystreams#Public"
ME = "https://photos.example/users/ada"


def mojibake(text):
    return text.encode().decode("latin-1")


def read(path, items, name=""):
    [document] = [one for one in DOCUMENTS if one.fits(path) and one.list == name]
    return list(READERS[document](path, items))


def photo(name, at, title=""):
    return {
        "uri": f"media/posts/202504/{name}.jpg",
        "creation_timestamp": at,
        "media_metadata": {"camera_metadata": {"has_camera_metadata": False}},
        "title": title,
        "cross_post_source": {"source_app": "FB"},
    }


@pytest.mark.parametrize(
    "path",
    [
        "instagram-ada-2026-01-01-abc/your_instagram_activity/media/posts_1.json",
        "your_instagram_activity/content/posts_2.json",
        "content/posts_1.json",
    ],
)
def test_instagram_posts_and_albums(path):
    items = [
        {"media": [photo("1", 1744841333, mojibake("Grüße 🌞 #sun"))]},
        {
            "media": [photo("2", 1744841000), photo("3", 1744841001)],
            "title": mojibake("Zwei\nZeilen"),
            "creation_timestamp": 1744841002,
        },
        {"unknown": 1, "media": "?"},
        {"media": []},
    ]
    single, album, broken, empty = read(path, items)
    assert (single.caption, single.created_at) == ("Grüße 🌞 #sun", "2025-04-16T22:08:53.000Z")
    assert [file.path for file in album.files] == [f"media/posts/202504/{name}.jpg" for name in "23"]
    assert (album.caption, album.created_at[:19]) == ("Zwei\nZeilen", "2025-04-16T22:03:22")
    assert (broken.reason, empty.reason) == ("unreadable", "no_media")
    assert single.key != album.key and read(path, items)[0].key == single.key


def test_instagram_reels_and_stories():
    folder = "your_instagram_activity/media"
    reel = {"media": [{"uri": "media/reels/1.mp4", "creation_timestamp": 1640000000, "title": "Reel"}]}
    [found] = read(f"{folder}/reels.json", [reel], "ig_reels_media")
    assert (found.caption, found.files[0].path, found.draft) == ("Reel", "media/reels/1.mp4", False)
    story = {"uri": "media/stories/2.jpg", "creation_timestamp": 1610000000, "title": ""}
    [found] = read(f"{folder}/stories.json", [story], "ig_stories")
    assert found.draft and found.created_at == "2021-01-07T06:13:20.000Z"


def labelled(at, *labels, fbid="18000"):
    return {"timestamp": at, "media": [], "label_values": [*labels], "fbid": fbid}


def of_label(label, *names):
    return {"label": label, "media": [{"uri": f"media/posts/202504/{name}.jpg"} for name in names]}


def test_instagram_posts_with_labels_in_the_persons_language():
    """`posts.json` describes the posts of `posts_1.json` again. An album has a cover of its own."""
    slides = [
        {"title": "", "dict": [of_label("Medien", name), {"label": "Breite", "value": "1080"}]}
        for name in "23"
    ]
    place = {"title": "Ort", "dict": [{"title": "", "dict": [{"label": "Name", "value": "Kiel"}]}]}
    items = [
        labelled(1744841333, of_label("Media", "1"), {"label": "Caption", "value": mojibake("Grüße 🌞 #a")}),
        labelled(
            1744841002, of_label("Medien", "cover"), {"label": "Untertitel", "value": "Zwei\nZeilen"}, place,
            {"title": "Medien", "dict": slides}, {"title": "Hashtags", "dict": []},
        ),
        labelled(1744841000, {"label": "Caption", "value": "only text"}),
    ]  # fmt: skip
    path = "your_instagram_activity/media/posts.json"
    single, album, text = read(path, items)
    assert (single.caption, single.created_at[:19]) == ("Grüße 🌞 #a", "2025-04-16T22:08:53")
    assert [file.path for file in album.files] == [f"media/posts/202504/{name}.jpg" for name in "23"]
    assert (album.caption, album.location, text.reason) == ("Zwei\nZeilen", "Kiel", "no_media")
    old = [
        {"media": [photo("1", 1744841333, "x")]},
        {
            "media": [photo("2", 1744841000), photo("3", 1744841001)],
            "title": "",
            "creation_timestamp": 1744841002,
        },
    ]
    assert [post.key for post in read(path.replace("posts.", "posts_1."), old)] == [single.key, album.key]
    [other] = read(path.replace("posts.", "other_content."), items[:1])
    assert other.draft and other.key == single.key
    [wrapped] = read(
        path.replace("posts.", "other_content."), [{"media": [photo("9", 1744841333)]}], "ig_other_media"
    )
    assert wrapped.draft


def test_what_instagram_leaves_out_or_adds():
    """Times can be missing, and videos can have subtitles."""
    subtitles = {"video_metadata": {"subtitles": {"uri": "media/other/1.srt", "creation_timestamp": 9}}}
    clip = {"uri": "media/posts/202109/1.mp4", "title": "", "media_metadata": subtitles}
    [post] = read("content/posts_1.json", [{"media": [clip]}])
    assert post.created_at == "2021-09-01T00:00:00.000Z"
    assert post.files[0].captions == (PlannedCaptions("media/other/1.srt", "und", "CC"),)
    [null] = read("posts_1.json", [{"title": None, "media": [photo("a", 1_700_000_000) | {"title": None}]}])
    assert (null.caption, null.name) == ("", "a.jpg")
    [later] = read("posts_1.json", [{"media": [{"uri": "a.jpg"}, photo("b", 1_700_000_000)]}])
    assert later.created_at == "2023-11-14T22:13:20.000Z"


def in_html(caption, date, *files, tag="h2"):
    """A post as Instagram writes it in HTML, after the beginning of its box."""
    shown = "".join(f'<a href="{file}"><img src="{file}" class="_a6_o _3-96" /></a>' for file in files)
    return (
        f'_3-95 _2ph- _a6-g uiBoxWhite noborder"><{tag} class="_3-95 _2pim _a6-h _a6-i">{caption}</{tag}>'
        f'<div class="_3-95 _a6-p"><div>{shown}</div></div><div class="_3-94 _a6-o">{date}</div></div>'
    )


def test_instagram_in_html():
    path = "your_instagram_activity/media/posts_1.html"
    dates = {
        "Nov 20, 2026 10:05 pm": "2026-11-20T22:05", "Jan 5, 2022, 12:04 AM": "2022-01-05T00:04",
        "Okt. 07, 2026 17:16": "2026-10-07T17:16", "10월 07, 2026 5:16 오후": "2026-10-07T17:16",
        "Eyl 30, 2021 8:00": "2021-09-30T08:00", "yesterday": "2021-09-01T00:00",
    }  # fmt: skip
    items = [in_html("", date, f"media/posts/202109/{n}.jpg") for n, date in enumerate(dates)]
    assert [post.created_at[:16] for post in read(path, items)] == list(dates.values())
    album = in_html(
        "Sun &amp; sea<br />#a", "Nov 20, 2026 10:05 pm", "media/posts/1.jpg", "media/posts/2.mp4"
    )
    [post] = read(path, [album, '_3-95">Your posts</div>'])
    assert (post.caption, [file.path[-5:] for file in post.files]) == ("Sun & sea\n#a", ["1.jpg", "2.mp4"])
    [exact] = read("content/posts_1.json", [{"media": [photo("1", 1744841333)]}])
    assert exact.other_key == post.key, "the archive in JSON has the same posts"
    [older] = read("content/stories.html", [in_html("x", "Nov 20, 2026 1:05 pm", "media/s/1.jpg", tag="div")])
    assert older.draft and older.caption == "x"


def test_texts_of_instagram_are_repaired_piece_by_piece():
    assert repaired(mojibake("Café 😀")) == "Café 😀"
    assert repaired(mojibake("Café 😀")[:-1]) == "Café " + mojibake("😀")[:-1]  # cut within a character
    assert repaired("“Ünï” " + mojibake("Ö")) == "“Ünï” Ö"


def test_the_oldest_archives_of_instagram_name_each_photo_of_an_album():
    items = [
        {"caption": "Pier", "taken_at": "2019-05-01T12:00:00", "path": f"photos/201905/{name}.jpg"}
        for name in "ab"
    ]
    items.append({"taken_at": "2018-01-01T00:00:00+00:00", "path": "photos/201801/c.jpg", "location": "Kiel"})
    album, single = read("part_1/media.json", items, "photos")
    assert (len(album.files), album.created_at) == (2, "2019-05-01T12:00:00.000Z")
    assert (single.location, single.caption) == ("Kiel", "")
    profile = {"username": "ada", "name": mojibake("Adá"), "biography": "Hills", "date_joined": "2015"}
    pictures = [
        {"path": f"profile/{n}.jpg", "taken_at": f"201{n}", "is_active_profile": n == 1} for n in (1, 2)
    ]
    assert read("profile.json", [profile, {"name": "x"}], ".") == [PlannedProfile("Adá", "Hills")]
    assert read("media.json", pictures, "profile") == [PlannedProfile(picture=PlannedFile("profile/1.jpg"))]
    known = {"followers": {}, "following": {"ben": "2019-04-25T19:19:56+00:00"}}
    assert read("connections.json", [known], ".") == [FollowedPerson("ben")]


def test_a_large_album_becomes_several_posts_in_order():
    media = [photo(str(number), 1_700_000_000) for number in range(23)]
    found = read(
        "content/posts_1.json", [{"media": media, "title": "Trip\nmore", "creation_timestamp": 1.7e9}]
    )
    assert [len(post.files) for post in found] == [7, 8, 8]
    assert [file.path for post in found for file in post.files] == [one["uri"] for one in media]
    assert [post.caption for post in found] == ["Trip\nmore", "Trip (2/3)", "Trip (3/3)"]
    assert found[0].created_at > found[1].created_at > found[2].created_at
    assert len({post.key for post in found}) == 3


def note(number, to, cc=(), **more):
    """An activity of a Mastodon archive."""
    path = f"/media_attachments/files/109/000/00{number}/original/{number}.jpg"
    attachment = {
        "type": "Document",
        "mediaType": "image/jpeg",
        "url": path,
        "name": "Hügel",
        "focalPoint": [0.5, 0.5],
    }
    item = {
        "id": f"{ME}/statuses/{number}",
        "type": "Note",
        "summary": None,
        "inReplyTo": None,
        "published": "2022-11-05T08:00:00Z",
        "to": to,
        "cc": list(cc),
        "sensitive": False,
        "content": "<p>Hello <a href='x'><span class='invisible'>https://</span>a.example</a></p><p>Bye</p>",
        "attachment": [attachment],
        **more,
    }
    return {"id": f"{item['id']}/activity", "type": "Create", "published": item["published"], "object": item}


def test_mastodon_archives_respect_who_could_see_a_post():
    items = [
        note(1, [PUBLIC], [f"{ME}/followers"]),
        note(2, [f"{ME}/followers"], [PUBLIC], summary="Spider", sensitive=True),
        note(3, [f"{ME}/followers"]),
        note(4, ["https://photos.example/users/ben"]),
        note(5, [PUBLIC], attachment=[]),
        {"type": "Announce", "object": "https://elsewhere.example/1"},
    ]
    public, unlisted, followers, direct, text, shared = read("outbox.json", items, "orderedItems")
    assert public.caption == "Hello https://a.example\n\nBye"
    [file] = public.files
    assert (file.path, file.alt) == ("media_attachments/files/109/000/001/original/1.jpg", "Hügel")
    assert file.focus == (75, 25)
    assert (unlisted.caption.split("\n")[0], unlisted.sensitive, unlisted.draft) == ("Spider", True, False)
    assert followers.for_followers and not public.for_followers
    assert [one.reason for one in (direct, text, shared)] == ["direct", "no_media", "shared"]


def test_an_outbox_can_list_posts_themselves_and_sounds_are_left_out():
    sound = {
        "type": "Document",
        "mediaType": "audio/mpeg",
        "url": "/media_attachments/files/1/original/a.mp3",
    }
    poll = note(1, [PUBLIC])["object"] | {"type": "Question", "oneOf": [{"type": "Note", "name": "Yes"}]}
    post, other = read("outbox.json", [poll, note(2, [PUBLIC], attachment=[sound])], "items")
    assert (post.files[0].alt, other.reason) == ("Hügel", "no_media")


def test_pixelfed_names_addresses_and_has_the_same_ids_in_both_exports():
    url = "https://pix.example/storage/m/_v2/1/abc/def.jpg"
    status = {
        "_v": 1,
        "id": "5",
        "uri": "https://pix.example/p/ada/5",
        "url": "https://pix.example/p/ada/5",
        "content": "<a>#sun</a> &amp; sea",
        "content_text": "#sun & sea",
        "created_at": "2023-02-03T10:00:00.000Z",
        "visibility": "public",
        "sensitive": False,
        "spoiler_text": "",
        "place": {"id": 1, "name": "Kiel", "country": "Germany"},
        "media_attachments": [{"id": "1", "type": "image", "url": url, "description": "Sea"}],
    }
    [found] = read("pixelfed-statuses.json", [status])
    assert (found.caption, found.location, found.files[0].path) == ("#sun & sea", "Kiel", "def.jpg")
    assert (found.files[0].url, found.files[0].alt) == (url, "Sea")
    attachment = {"type": "Image", "mediaType": "image/jpeg", "url": url, "name": "Sea"}
    same = note(1, [PUBLIC], id=status["url"], attachment=[attachment])
    [outbox] = read("outbox.json", [same], "orderedItems")
    assert outbox.key == found.key and outbox.files == found.files


def test_follows_and_profiles():
    lines = ["Account address,Show boosts,Notify on new posts,Languages", "@ada@a.example,true,false,", ""]
    assert read("following_accounts.csv", lines) == [FollowedPerson("ada@a.example")]
    saved = ["sep=;", '"Show boosts";"Account address"', 'true;"ada@a.example"', "\ufeff@ben@b.example\tTRUE"]
    assert [one.name for one in read("following (1).csv", saved)] == ["ada@a.example", "ben@b.example"]
    assert read("pixelfed-following.json", ["https://pix.example/ben"]) == [FollowedPerson("ben@pix.example")]
    followed = {"title": "cem", "string_list_data": [{"href": "https://www.instagram.com/_u/cem"}]}
    path = "connections/followers_and_following/following.json"
    assert read(path, [followed], "relationships_following") == [FollowedPerson("cem")]


def test_profiles_of_all_networks():
    icon = {"type": "Image", "mediaType": "image/png", "url": "avatar.png"}
    actor = {
        "type": "Person",
        "preferredUsername": "ada",
        "name": "Ada",
        "summary": "<p>Bio</p>",
        "icon": icon,
    }
    expected = PlannedProfile("Ada", "Bio", PlannedFile("avatar.png"))
    assert read("actor.json", [actor], ".") == [expected] == read("account.json", [actor], ".")
    assert read("account.json", [{"name": "something else"}], ".") == []
    texts = {
        "Benutzername": {"value": "ada"},
        "Name": {"value": "Ada"},
        "Steckbrief": {"value": mojibake("Grüße")},
    }
    user = {"media_map_data": {"Profilbild": {"uri": "media/other/p.jpg"}}, "string_map_data": texts}
    path = "personal_information/personal_information/personal_information.json"
    assert read(path, [user], "profile_user") == [
        PlannedProfile("Ada", "Grüße", PlannedFile("media/other/p.jpg"))
    ]
    photos = [{"uri": f"media/profile/{at}.jpg", "creation_timestamp": at} for at in (5, 9, 7)]
    [found] = read("your_instagram_activity/media/profile_photos.json", photos, "ig_profile_picture")
    assert found.picture.path == "media/profile/9.jpg"


def test_focal_points_become_percentages():
    assert [focus_at(point) for point in ([0, 0], [-1, 1], [0.5, -0.5], None, [3, 0], ["x"])] == [
        None, (0, 0), (75, 75), None, None, None,
    ]  # fmt: skip


def test_comments_of_others_are_quoted_in_the_name_of_the_importer():
    at = "2026-01-31T19:00:00.000Z"
    comments = [
        ArchivedComment("ben", "Nice", at), ArchivedComment("", "Gone", at),
        ArchivedComment("ada", "Thanks", at, True),
        *(ArchivedComment("eve", "x" * 1500, at) for _ in range(2)), ArchivedComment("eve", "y" * 2200, at),
    ]  # fmt: skip
    first, own, *long = own_comments(comments)
    assert first.text == "ben, 2026-01-31: “Nice”\n\n…, 2026-01-31: “Gone”"
    assert own.text == "Thanks"
    assert len(long) == 3 and all(len(one.text) <= 2200 for one in long)
    again = own_comments(
        ArchivedComment("ada", one.text, one.created_at, True) for one in (first, own, *long)
    )
    assert again == (first, own, *long)  # a further move changes nothing


@pytest.mark.parametrize("document", DOCUMENTS, ids=str)
def test_items_with_another_structure_are_reported_and_stop_nothing(document):
    odd = [None, 7, "x", [], {}, {"media": [None]}, {"object": {"id": 1}}, {"type": "Create", "object": {}}]
    odd += [{"id": "1", "created_at": "yesterday"}, {"uri": 5, "creation_timestamp": -1}, {"media": [[[]]]}]
    odd += [in_html("a", "Feb 31, 2020 99:99", "media/a"), {"username": "a", "biography": None}]
    odd += [{"uri": "a", "creation_timestamp": 1e300}, {"path": "a", "taken_at": "9999-12-31T23:59:59"}]
    for found in READERS[document]("stories.json", odd):
        assert isinstance(found, PlannedPost | SkippedItem | FollowedPerson | PlannedProfile)
        msgspec.json.encode(found)


def test_html_becomes_text():
    assert plain_text("a &lt;b&gt;<br>c<br/><br><br>d") == "a <b>\nc\n\nd"
    assert plain_text("plain < text") == "plain < text"
    assert plain_text("<p>I <3 you</p>\n<p>&amp;") == "I <3 you\n\n&"
    number = f"&#{'9' * 5000};"
    assert plain_text(number) == number


@pytest.mark.parametrize("part", ["<a ", "<!--", "<![", "<p", "<br>", "&a", "&#9", "\n ", "<"])
def test_the_time_for_a_text_does_not_grow_with_the_square_of_its_length(part):
    began = time.process_time()
    found = read("outbox.json", [note(1, [PUBLIC], content=part * (2**20 // len(part)))], "orderedItems")
    assert len(found) == 1 and time.process_time() - began < 5, "it took half a minute"


@pytest.mark.slow
def test_the_time_for_an_album_does_not_grow_with_the_square_of_its_texts():
    album = {"attachment": [{"url": "a"}] * 40_000, "summary": "x" * 2**19}
    began = time.process_time()
    assert len(read("outbox.json", [note(1, [PUBLIC], **album)], "orderedItems")) == 4000
    [refused] = read("outbox.json", [note(1, [PUBLIC], **album, id="x" * 2**19)], "orderedItems")
    assert refused.reason == "unreadable" and time.process_time() - began < 5


def test_items_that_should_be_texts_are_left_out():
    nested = []
    for _ in range(100_000):
        nested = [nested]
    assert read("following_accounts.csv", [nested, "ben@photos.example,true"]) == [
        FollowedPerson("ben@photos.example")
    ]
    assert read("pixelfed-following.json", [nested, 5]) == []
    [post] = read("outbox.json", [note(1, [PUBLIC], location={"name": nested})], "orderedItems")
    assert post.location == ""


@pytest.mark.parametrize(
    ("content", "tag", "caption"),
    [
        ('<a href="https://www.b.example/@ada">@<span>ada</span></a>!', "@ada@b.example", "@ada@b.example!"),
        ('<a href="https://b.example/@ada" class="mention">@ada</a>', "", "@ada@b.example"),
        ("With @Ada, ada@mail.example", "@ada@b.example", "With @Ada@b.example, ada@mail.example"),
        ("With @ada and @ben@b.example", "@ada", "With @ada@old.example and @ben@b.example"),
    ],
)
def test_mentions_of_other_networks_name_their_server(content, tag, caption):
    item = note(1, [PUBLIC])
    item["object"] |= {
        "id": "https://old.example/1",
        "content": content,
        "tag": {"type": "Mention", "name": tag},
    }
    [found] = read("outbox.json", [item], "orderedItems")
    assert found.caption == caption


def test_mentions_of_instagram_name_their_server():
    [found] = read("posts_1.json", [{"media": [photo("a", 1_700_000_000, "With @ada.")]}])
    assert found.caption == "With @ada@instagram.com."


@pytest.mark.parametrize(
    ("name", "readers"),
    [
        ("blocked_accounts_old-server.csv", ["blocks"]),
        ("blocks-myinstance.csv", ["blocks"]),
        ("blocked_accounts (mydomain.social).csv", ["blocks"]),
        ("blocked_accounts_follows.example.csv", ["blocks"]),
        ("old/Domain_Blocks.csv", ["blocks"]),
        ("domainblocks.txt", ["blocks"]),
        ("muted_accounts_server1.csv", ["mutes"]),
        ("mutes-block.example.csv", ["mutes"]),
        ("following_accounts_instagram.csv", ["follows"]),
        ("following_accounts_vintage.town.csv", ["follows"]),
        ("followed_tags.csv", []),
        ("followed-hashtags (1).csv", []),
        ("unblocked.csv", []),
    ],
)
def test_the_first_known_word_of_a_name_says_which_list_it_is(name, readers):
    assert [reader.__name__ for document, reader in READERS.items() if document.fits(name)] == readers


def test_each_line_of_blocks_has_accounts_or_a_server():
    lines = ["#domain,#severity", "far.example,suspend", "somebody", "al@far.example, pest@photos.example"]
    *skipped, planned = read("blocked_domains.csv", lines)
    assert skipped == [SkippedItem(lines[1], "blocked_server"), SkippedItem("somebody", "no_address")]
    assert planned.settings.blocked == ("al@far.example", "pest@photos.example")


def test_no_address_of_long_lines_is_lost_without_a_word():
    addresses = [f"pest{number:03}@far.example" for number in range(300)]
    plans = read("mutes.csv", [" ".join(addresses[at : at + 30]) for at in range(0, 300, 30)])
    assert [name for planned in plans for name in planned.settings.muted] == addresses
    rest, planned = read("mutes.csv", [", ".join(addresses)])
    assert list(planned.settings.muted) == addresses[:47] and rest.name.startswith(addresses[47])
