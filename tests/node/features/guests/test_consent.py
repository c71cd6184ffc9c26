"""A guest's photo keeps the audience for which it was added."""

import pytest

from cluster.partition.commands import FEATURE_LEVEL
from node.features.accounts.commands import UpdateProfile
from node.features.archives.documents import read_posts
from node.features.follows.commands import Accept, Follow
from node.features.guests.commands import AddGuestPhoto
from node.features.posts.choices import Choices
from node.features.posts.commands import EditPost
from node.features.posts.guest_consent_rows import is_given_for
from node.social.guest_links import MakeGuestLink
from node.social.guest_photos import photos_of
from node.social.visibility import GUESTS, NOBODY
from tests.node.features.guests.test_pages import add, shared, unpacked
from tests.node.node_fixture import picture
from tests.node.social.media_fixture import JPEG
from tests.node.web.visitors import Visitor


@pytest.mark.parametrize("level", [9, FEATURE_LEVEL])  # at which the photo is added
@pytest.mark.parametrize("closed", ["post", "account", "nothing"])
def test_a_photo_stays_with_those_for_whom_it_was_added(network, ann, bob, cat, level, closed):
    def set_audience(audience):
        network.run(ann, EditPost(ann, post, None, (), None, (), None, Choices(audience=audience)))

    def add_photo():
        return network.run(ann, AddGuestPhoto(ann, link, "Eve", blob, JPEG, 1000, 77))

    def viewers():
        [(media, photo)] = photos_of(network.rows, post)
        return {one for one in everybody if is_given_for(network.rows, ann, media, photo, one)}

    network.level, everybody = level, {ann, bob, cat, GUESTS, NOBODY}
    post, blob = network.post(ann), network.picture()
    network.run(ann, UpdateProfile(ann, private=closed == "account"))
    network.run(ann, Follow(ann, bob))
    if closed == "account":
        network.run(ann, Accept(ann, bob))
    set_audience("followers" if closed == "post" else "")
    link = network.run(ann, MakeGuestLink(ann, post, 0, "", True, False, False))
    network.store_blob(blob, 77, ann)
    add_photo()
    network.level = FEATURE_LEVEL
    network.run(ann, UpdateProfile(ann, private=False))
    if closed == "account":
        network.run(ann, Follow(ann, cat))
    expected = everybody if closed == "nothing" else {ann, bob, GUESTS}
    for audience in ("", "me", ""):
        set_audience(audience)
        assert viewers() == expected
    [(archived, _)] = read_posts(network.rows, [post])
    assert archived.guest_photos[0].accepted == (closed == "nothing")
    add_photo()
    assert viewers() == everybody


@pytest.mark.slow
async def test_no_list_page_or_download_shows_it_to_others(node):
    ada, fan, eve = [await node.sign_up(name) for name in ("ada", "fan", "eve")]
    await fan.follow(ada)
    post = await ada.post_photo(audience="followers")
    path, link = f"/v1/posts/{post['id']}", await shared(ada, post, may_add=True)
    async with Visitor(node) as guest:
        assert "Only guests and the followers of ada" in (await guest.get(link)).text
        await add(guest, link, picture((7, 8, 9)), name="Gus Guest")
        await node.settled()
        await ada.call("PATCH", path, json={"audience": "everyone"})
        page = (await guest.get(link)).text
        assert "Gus Guest" in page and "Everyone can see them." in page
        assert "Gus Guest" not in (await guest.get(f"/p/{post['id']}")).text
    for user, count in ((fan, 1), (eve, 0)):
        assert len((await user.call("GET", f"{path}/guest-photos"))["photos"]) == count
        assert sum("-guest-" in name for name in unpacked(await user.ask("GET", f"{path}/download"))) == count
