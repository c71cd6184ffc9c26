"""Each relation to a group against each of its lists, pages and writes."""

import pytest

from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.discovery.test_search import until
from tests.node.features.member_groups.groups import new_event, new_group, page_of
from tests.node.node_fixture import picture

# The owner is private. Only the outsider follows her, as a close friend. The later member joins after the
# uploads, and the applicant's request waits from a time when the group took requests.
MEMBERS = {"member", "later"}
SIGNED_IN = MEMBERS | {"former", "outsider", "applicant"}


def reads_of(group, album, photo, event, owner):
    """Return each path with the text that shows its content, and those who may see it."""
    page, post, slide = f"/groups/{group.id}", photo["post_id"], f"{album}/photos/{photo['id']}"
    by_text = {
        "Kookaburra": (
            *(album, album[3:], f"{album[3:]}/add", f"{album[3:]}/{photo['id']}", "/v1/albums", "/albums"),
            *(
                f"/v1/users/{owner.id}/albums",
                f"{group.path}/albums",
                page,
                f"{page}/albums",
                "/",
                "/community",
            ),
            *("/v1/feed?cards=true", "/v1/community?cards=true", "/v1/search?kind=albums&q=kookaburra"),
        ),
        "Platypus": (slide, f"{album}/photos", f"/v1/posts/{post}", f"/p/{post}", "/v1/search?q=platypus"),
        "Echidna": (f"/v1/posts/{post}/comments",),
        "Cassowary": (
            *(
                event,
                event.removeprefix("/v1/booking"),
                "/v1/booking/events",
                "/events",
                page,
                f"{page}/events",
            ),
            *(f"{group.path}/events", "/v1/search?kind=events&q=cassowary"),
        ),
        "g_author": (f"{group.path}/members", f"{page}/members"),
        "Lyrebird": (f"{group.path}/posts", page),
        "": (f"{slide}/download",),
    }
    return [
        *((path, text, MEMBERS) for text, paths in by_text.items() for path in paths),
        *((path, "Wombats", SIGNED_IN) for path in (group.path, page, "/v1/groups", "/groups")),
        *((path, "Bandicoot", set()) for path in (f"{group.path}/posts", page)),
    ]


async def sees(node, user, path, text):
    if user is None:
        answer = await node.http.get(path)
    else:
        answer = await (user.ask("GET", path) if path.startswith("/v1/") else page_of(user, path))
    assert answer.status_code < 500, (path, answer.text)
    return text in answer.text if text else answer.is_success


async def check_group_matrix(node):
    owner, author = await node.sign_up("g_owner"), await node.sign_up("g_author")
    cast = {name: await node.sign_up(f"g_{name}") for name in sorted(SIGNED_IN)}
    former = cast["former"]
    await cast["outsider"].follow(owner)
    await owner.call("POST", f"/v1/users/{cast['outsider'].id}/close-friend")
    await owner.call("PATCH", "/v1/users/me", json={"private": True})
    group = await new_group(node, owner, author, cast["member"], former, joining="on_request")
    await cast["applicant"].call("PUT", f"{group.path}/membership")
    await owner.call("PATCH", group.path, json={"joining": "managed"})
    album = await new_album(owner, title="Kookaburra", group_id=group.id)
    event = await new_event(owner, title="Cassowary", group_id=group.id)
    photo = await send(author, album, picture(size=(2100, 700)), caption="Platypus")
    own = await send(former, album, 2)
    post = f"/v1/posts/{photo['post_id']}"
    await owner.call("POST", f"{post}/comments", json={"text": "Echidna"})
    await author.post_photo(caption="Bandicoot", audience="followers")
    await author.post_photo(picture((1, 2, 3)), caption="Lyrebird")
    await node.settled()

    reads = reads_of(group, album, photo, event, owner)
    for path, text, viewers in reads:  # This waits for the index, and fills the caches.
        if viewers:
            await until(lambda path=path, text=text: sees(node, former, path, text))
        await sees(node, cast["later"], path, text)
    largest = (await former.call("GET", f"{album}/photos/{photo['id']}"))["photo"]["files"][-1]["jpeg"]
    await owner.call("DELETE", f"{group.path}/members/{former.id}")
    await owner.call("POST", f"{group.path}/members", json={"user_ids": [cast["later"].id]})
    await node.settled()

    for path, text, viewers in reads:
        everybody = {**cast, "visitor": None}.items()
        assert {name for name, user in everybody if await sees(node, user, path, text)} == viewers, path
    assert (await node.http.get(largest)).status_code == 404
    for path, request in (
        (f"{post}/like", {}),
        (f"{post}/comments", {"json": {"text": "Nice"}}),
        (f"{album}/uploads", {"files": {"photo": picture(size=(30, 9))}}),
        (f"{event}/reservations", {"json": {"count": 1}}),
        ("/v1/albums", {"json": {"title": "Mine", "group_id": group.id}}),
    ):
        answers = {name: await user.ask("POST", path, **request) for name, user in cast.items()}
        assert {name for name, answer in answers.items() if answer.is_success} == MEMBERS, path
    assert (await former.call("GET", f"/v1/posts/{own['post_id']}"))["media"][0]["urls"]
    await former.call("DELETE", f"{album}/photos/{own['id']}")


@pytest.mark.slow
async def test_only_members_reach_what_is_for_a_group(node):
    await check_group_matrix(node)
