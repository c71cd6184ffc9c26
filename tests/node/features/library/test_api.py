"""The routes of the library: lists, filters, changes of many photos, and downloads."""

from io import BytesIO
from zipfile import ZipFile

import pytest
from PIL import ExifTags, Image

from tests.node.features.albums.test_uploads import ids, new_album, send
from tests.node.features.posts.test_file_texts import described

TAGS = ExifTags.Base


def photo(number, taken="", camera="", lens=""):
    exif, file = Image.Exif(), BytesIO()
    exif[TAGS.Model] = camera
    exif.get_ifd(ExifTags.IFD.Exif).update({TAGS.DateTimeOriginal: taken, TAGS.LensModel: lens})
    Image.new("RGB", (30 + number % 40, 30 + number // 40), (number * 37 % 256, 90, 140)).save(
        file, "JPEG", exif=exif
    )
    return file.getvalue()


async def upload(user, number, name="", **facts):
    files = {"photo": (name or f"IMG_{number:04}.jpg", photo(number, **facts))}
    return await user.call("POST", "/v1/library", files=files)


async def found(user, **query):
    return [each["id"] for each in (await user.call("GET", "/v1/library", params=query))["photos"]]


async def preview(user, media, action, **values):
    return await user.call(
        "POST", "/v1/library/preview", json={"media_ids": media, "action": action, **values}
    )


async def change(user, media, action, **values):
    answer = await user.call(
        "POST", "/v1/library/change", json={"media_ids": media, "action": action, **values}
    )
    return {
        each["name"] or each["id"]: each["error"]["reason"] for each in answer["results"] if each["error"]
    }


async def post_of(user, media, **fields):
    created = await user.call("POST", "/v1/posts", json={"media_ids": media, **fields})
    return f"/v1/posts/{created['id']}"


async def posted(user, *numbers, **fields):
    """Return a post whose photos are nowhere else, and their ids."""
    uploads = [await upload(user, number) for number in numbers]
    post = await post_of(user, media := [each["id"] for each in uploads], **fields)
    await user.call(
        "POST", "/v1/album-uploads/delete", json={"post_ids": [each["post_id"] for each in uploads]}
    )
    return post, media


async def test_an_upload_is_listed_only_for_its_owner(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    own = await upload(ada, 1, lens="35mm")
    assert (own["name"], own["lens"], own["uses"], own["taken"]) == ("IMG_0001.jpg", "35mm", [], None)
    assert await found(ada, q="0001") == [own["id"]] and await found(ben) == []
    for path in (
        f"/v1/library/{own['id']}",
        f"/v1/library/{own['id']}/download",
        f"/v1/posts/{own['post_id']}",
    ):
        assert (await ben.ask("GET", path)).status_code == 404
    assert (await node.http.get(own["files"][0]["webp"].partition("?")[0])).status_code in (401, 403, 404)
    assert (await node.http.get(own["files"][0]["webp"])).status_code == 200
    assert await change(ben, [own["id"], "9" * 18], "trash") == {own["id"]: "gone", "9" * 18: "gone"}


@pytest.mark.slow
async def test_filters_orders_and_values(node):
    ada = await node.sign_up("ada")
    times = [
        "2019:07:12 18:30:05",
        "",
        "2021:01:01 00:00:00",
        *(f"2020:03:{day:02} 10:00:00" for day in range(1, 9)),
    ]
    media = [
        (await upload(ada, number, taken=time, camera="X100V", lens=("35mm", "85mm")[number % 2]))["id"]
        for number, time in enumerate(times)
    ]
    in_album = (await send(ada, await new_album(ada), described(), name="Brücke.jpg"))["id"]
    by_time = [media[2], *media[:2:-1], media[0], in_album, media[1]]
    pages, cursor = [], {}
    while cursor is not None:
        page = await ada.call("GET", "/v1/library", params={"limit": 5, **cursor})
        pages += [each["id"] for each in page["photos"]]
        cursor = page["next_cursor"] and {"cursor": page["next_cursor"]}
    assert pages == by_time == (await ada.call("GET", "/v1/library/ids"))["media_ids"]
    assert await found(ada, sort="uploaded") == [in_album, *media[::-1]]
    year = int((await ada.call("GET", f"/v1/library/{in_album}"))["uploaded_at"][:4])
    assert len(await found(ada, sort="uploaded", year=year)) == 12
    assert (
        await found(ada, sort="uploaded", until=year - 1)
        == await found(ada, year=2019, month="2020-03")
        == []
    )
    assert await found(ada, until=2019) == by_time[-3:] and await found(ada, year=0) == by_time[-2:]
    assert await found(ada, month="2020-03", lens="85mm", camera="x100v") == media[9:2:-2]
    for query in ({"q": "brucke"}, {"q": "mayor VIADUCT"}, {"keyword": "zürich"}):
        assert await found(ada, **query) == [in_album]
    assert await found(ada, q="x100v") == await found(ada, kind="video") == []
    assert {*await found(ada, in_no_album="true")} == {*media}
    years = await ada.call("GET", "/v1/library/values?of=year&limit=3")
    assert [tuple(each.values()) for each in years["values"]] == [("0000", 2), ("2019", 1), ("2020", 8)]
    rest = await ada.call("GET", "/v1/library/values", params={"of": "year", "cursor": years["next_cursor"]})
    assert rest == {"values": [{"value": "2021", "count": 1}], "next_cursor": None}
    assert (await ada.call("GET", "/v1/library/values?begins=Z"))["values"] == [
        {"value": "Zürich", "count": 1}
    ]


@pytest.mark.slow
async def test_an_album_gets_no_comments_or_details_from_a_narrower_audience(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    closed, public = await new_album(ada, audience="me"), await new_album(ada)
    narrow, [in_narrow] = await posted(ada, 1, audience="followers", caption="Secret", location="Home")
    wide, [in_wide] = await posted(ada, 2, caption="Open")
    sent = await send(ada, closed, 3, caption="Secret")
    for post in (narrow, f"/v1/posts/{sent['post_id']}"):
        await ada.call("POST", f"{post}/comments", json={"text": "Secret"})
    private = await upload(ada, 4)
    await change(ada, [private["id"]], "caption", caption="Mine")
    media, album_id = [in_narrow, in_wide, sent["id"], private["id"]], public.rpartition("/")[2]
    assert (await preview(ada, media, "add_to_album", album_id=album_id))["widened"] == 3
    for _ in range(2):
        assert await change(ada, media, "add_to_album", album_id=album_id) == {}
    photos = (await ben.call("GET", f"{public}/photos"))["photos"]
    assert [(each["id"], each["caption"], each["comment_count"]) for each in photos] == [
        (id, caption, 0) for id, caption in zip(media, ("", "Open", "", "Mine"), strict=True)
    ]
    assert (
        photos[1]["post_id"] == wide.rpartition("/")[2] and (await ben.ask("GET", narrow)).status_code == 404
    )
    assert len(await found(ada)) == 4
    uses = (await ada.call("GET", f"/v1/library/{in_narrow}"))["uses"]
    assert [(use["kind"], use["title"], use["audience"]) for use in uses] == [
        ("post", "", "followers"),
        ("album", "Walk", "everyone"),
    ]
    refusal = await ben.ask(
        "POST",
        "/v1/library/change",
        json={"media_ids": media, "action": "add_to_album", "album_id": album_id},
    )
    assert refusal.status_code == 403


@pytest.mark.slow
async def test_texts_audiences_and_times_change_after_a_preview(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    post, (first, second) = await posted(ada, 1, 2, audience="me")
    dated = await upload(ada, 3, taken="2019:12:31 23:30:00")
    media = [first, dated["id"]]
    warned = await preview(ada, media, "audience", audience="everyone")
    assert (warned["other_ids"], warned["widened"], warned["photos"]) == ([second], 2, 2)
    assert (await ben.ask("GET", post)).status_code == 404
    assert (await preview(ada, media, "keywords", keywords=["x"]))["other_ids"] == []
    for action, value in {"audience": "everyone", "caption": "At #dusk @ben", "license": "CC0-1.0"}.items():
        assert await change(ada, media, action, **{action: value}) == {}
    await node.settled()
    for path in (post, f"/v1/posts/{dated['post_id']}"):
        seen = await ben.call("GET", path)
        assert (seen["caption"], seen["hashtags"], seen["license"]["id"]) == (
            "At #dusk @ben",
            ["dusk"],
            "CC0-1.0",
        )
    assert (await ben.call("GET", "/v1/notifications"))["notifications"] == []
    await change(ada, media, "add_to_album", album_id=(await new_album(ada)).rpartition("/")[2])
    assert (await preview(ada, media, "audience", audience="me"))["still_shared"] == 1

    body, key = {"media_ids": media, "action": "shift", "shift_s": 3600}, {"Idempotency-Key": "once"}
    for _ in range(2):
        answer = await ada.call("POST", "/v1/library/change", json=body, headers=key)
        assert [each["error"] and each["error"]["reason"] for each in answer["results"]] == ["no_time", None]
    assert (await ada.call("GET", f"/v1/library/{dated['id']}"))["taken"] == "2020-01-01T00:30:00"
    assert await change(ada, media, "taken", taken="12.7.1998") == {}
    assert await change(ada, media, "keywords", keywords=["Harbour"]) == {}
    assert {*await found(ada, month="1998-07", keyword="harbour")} == {*media}
    for wrong in (
        {"action": "taken", "taken": "soon"},
        {"action": "license", "license": "x"},
        {"action": "caption"},
    ):
        assert (
            await ada.ask("POST", "/v1/library/change", json={"media_ids": media, **wrong})
        ).status_code == 422


@pytest.mark.slow
async def test_a_photo_that_is_trashed_out_of_a_post_returns_to_its_places(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    post, (first, *rest) = await posted(ada, 1, 2, 3, caption="Three")
    album = await new_album(ada)
    await ada.call("POST", f"{album}/photos", json={"post_ids": [post.rpartition("/")[2]]})
    assert (await preview(ada, [first], "trash"))["other_ids"] == rest
    for _ in range(2):
        answer = await ada.call("POST", "/v1/library/change", json={"media_ids": [first], "action": "trash"})
        assert (answer["done"], answer["failed"], len(answer["post_ids"])) == ("trashed", 0, 1)
    assert [each["id"] for each in (await ben.call("GET", post))["media"]] == rest == await ids(ben, album)
    assert (await ben.call("GET", album))["photo_count"] == 2
    await ada.call("POST", "/v1/trash/restore", json={"post_ids": answer["post_ids"]})
    media = [each["id"] for each in (await ben.call("GET", post))["media"]]
    assert media == [first, *rest] == await ids(ben, album)

    answer = await ada.call("POST", "/v1/library/change", json={"media_ids": media, "action": "trash"})
    assert await found(ada) == [] and (await ben.ask("GET", post)).status_code == 404
    await ada.call("POST", "/v1/trash/restore", json={"post_ids": answer["post_ids"]})
    assert len((await ben.call("GET", post))["media"]) == 3


@pytest.mark.slow
async def test_a_post_keeps_the_photo_that_cannot_be_trashed(node):
    ada = await node.sign_up("ada")
    post, media = await posted(ada, 1, 2)
    await ada.call("POST", "/v1/stories", json={"media_id": media[1]})
    assert await change(ada, media, "trash") == {"IMG_0002.jpg": "story"}
    assert [each["id"] for each in (await ada.call("GET", post))["media"]] == media[1:] == await found(ada)


@pytest.mark.slow
async def test_downloads_have_the_originals_under_their_names(node):
    ada = await node.sign_up("ada")
    media = [
        (await upload(ada, number, name))["id"] for number, name in enumerate(("a.jpg", "A.JPG", "../b:.jpg"))
    ]
    files = ZipFile(
        BytesIO((await ada.ask("GET", f"/v1/library/download?media_ids={','.join(media)}")).content)
    )
    assert files.namelist() == ["a.jpg", f"A-{media[1]}.jpg", "b.jpg"]
    assert [files.read(name) for name in files.namelist()] == [photo(number) for number in range(3)]
    assert (await ada.ask("GET", f"/v1/library/{media[2]}/download")).content == photo(2)
