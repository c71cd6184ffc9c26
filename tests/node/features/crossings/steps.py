"""What the tests of two features at once do repeatedly."""

from copy import copy

from tests.node.features.media.test_edits import LEFT
from tests.node.features.oauth.apps import token_of
from tests.node.images.test_more_formats import halves, saved
from tests.node.node_fixture import picture


def two_colours(width=64):
    """Return a photo whose red half `crop` removes."""
    return saved(halves(width, 48), "JPEG")


async def crop(user, media_id):
    await user.call("PUT", f"/v1/media/{media_id}/edit", json=LEFT)
    await user.node.settled()


async def admin(node, path, **body):
    response = await node.admin.post(f"/v1/admin/{path}", json=body)
    assert response.is_success, (path, response.text)
    await node.settled()
    return response


async def decide(node, kind, subject, action):
    """Return the path that undoes the decision."""
    response = await admin(node, "decisions", kind=kind, id=subject, actions=[action], reason="Rule 1")
    return f"decisions/{response.json()['id']}/undo"


async def new_album(owner, **fields):
    return "/v1/albums/" + (await owner.call("POST", "/v1/albums", json={"title": "Walk", **fields}))["id"]


async def upload_to(album, user, data=None):
    photo = await user.call("POST", f"{album}/uploads", files={"photo": ("a.jpg", data or picture())})
    await user.node.settled()
    return photo


async def tag(author, post, person):
    people = [{"user_id": person.id, "media_id": post["media"][0]["id"]}]
    await author.call("PUT", f"/v1/posts/{post['id']}/people", json={"people": people})


async def app_of(user):
    """Return the user with the token of an app."""
    app = copy(user)
    app.access_token = await token_of(user.node, user.name)
    return app
