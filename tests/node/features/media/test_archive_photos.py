"""Scans and agency photos, from the upload to another member's download."""

import zipfile
from io import BytesIO

import pytest

from node.images import xmp
from tests.node.features.albums.test_uploads import ids, new_album, send
from tests.node.features.media.test_edits import uploaded
from tests.node.images.test_capture_times import SCAN, created
from tests.node.images.test_metadata import iptc_sets, jpeg, packet
from tests.node.images.test_photo_facts import tags
from tests.node.images.test_spheres import SPACE

pytestmark = pytest.mark.slow


async def test_partial_dates_are_shown_and_sorted(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    dates = ("1969-07-21", "1954-07", "2007-11-19T10:30-08:00", "1954")
    scans = [jpeg(exif=tags(x9004=SCAN), xmp=created(date)) for date in dates]
    album = await new_album(ada)
    sent = [(await send(ada, album, scan, "scan.jpg"))["id"] for scan in scans]
    await ada.call("POST", f"{album}/sort", json={"by": "taken"})
    assert [sent.index(photo) for photo in await ids(ada, album)] == [3, 1, 0, 2]

    body = {"media_ids": [(await uploaded(ada, scans[3]))["id"]], "show_facts": ["taken"]}
    post = (await ada.call("POST", "/v1/posts", json=body))["id"]
    await node.settled()
    assert (await bob.call("GET", f"/v1/posts/{post}"))["media"][0]["facts"]["taken"] == "1954"
    assert 'datetime="1954"' in (await node.http.get(f"/p/{post}")).text


async def test_others_download_credits_and_projection_but_no_place(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await ada.call("PATCH", "/v1/users/me/preferences", json={"keep_credits": True})
    text = packet(
        f'xmlns:ps="{xmp.PHOTOSHOP}" xmlns:g="{SPACE}" dc:title="20481234" ps:Headline="New bridge opens" '
        'ps:Credit="Example Agency" ps:City="Kiel" g:ProjectionType="equirectangular"'
    )
    whole = b'<x:xmpmeta xmlns:x="adobe:ns:meta/">' + text + b"</x:xmpmeta>"
    medium = await uploaded(ada, jpeg(xmp=whole, extra=iptc_sets({80: "Фотоклуб школы".encode("cp1251")})))
    assert medium["description"]["title"] == "New bridge opens"
    post = await ada.call("POST", "/v1/posts", json={"media_ids": [medium["id"]], "original_download": True})
    await node.settled()
    bundle = zipfile.ZipFile(BytesIO((await bob.ask("GET", f"/v1/posts/{post['id']}/download")).content))
    [file] = (bundle.read(name) for name in bundle.namelist() if name.endswith(".jpg"))
    assert all(kept.encode() in file for kept in ("Example Agency", "Фотоклуб школы", "equirectangular"))
    assert b"Kiel" not in file
