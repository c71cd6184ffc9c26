"""A repeated request takes effect once: POST with an Idempotency-Key, PATCH and DELETE without one.

The requests are generated from the OpenAPI document, so new routes are tested automatically. If a route has a
field with a new name, add a value to `Requests.fields`.
"""

import re

import pytest

from node.features.archives.builder import ArchiveBuilder
from tests.node.features.contests.clubs import enter, in_days, new_contest
from tests.node.features.library.test_api import upload
from tests.node.features.member_groups.groups import new_group
from tests.node.features.stories.test_api import post_story, uploaded
from tests.node.node_fixture import PASSWORD, picture

KEY = {"Idempotency-Key": "the-same"}
# These need what others, or several steps, make first. Their own tests repeat the requests.
OTHERS = (
    "/guest-photos/",
    "/decisions/",
    "/invitations",
    "/imports",
    "/groups/",
    "/me/federation",
    "/resend",
)
TOKENS = "/v1/booking/events/{event_id}/token"  # changes nothing, and returns another token each time
OWN = ("/v1/users/me", "/v1/feed", "/v1/notifications", "/v1/conversations")
# These are endless, have a new secret each time, or list every request for seats.
CHANGING = re.compile("^/v1/events|/authenticator-app|/options|/log$")
PARTS = 4  # of the routes, so that several processes can share them
STAMP = re.compile(r"DTSTAMP:\w+")  # when a calendar file was made
SIGNATURE = re.compile(r"\?viewer=[^\"]*")  # of the URL of a private picture, which contains a time


class Requests:
    """Creates valid requests of the user `ada`. The user `cem` wants to follow her."""

    def __init__(self, node, api):
        self.node, self.api = node, api
        self.users = 0

    async def prepare(self, path):
        """Create new users. A post and a comment are created only for routes that need them, because this is
        slow."""
        self.users += 1
        template = path
        self.ada, bob, cem = [
            await self.node.sign_up(f"{name}{self.users}") for name in ("ada", "bob", "cem")
        ]
        await self.ada.call("PATCH", "/v1/users/me", json={"private": True})
        await cem.follow(self.ada)
        self.fields = {
            "username": f"new{self.users}", "password": PASSWORD, "display_name": "New", "current": PASSWORD,
            "new": "another good one", "user_id": cem.id, "followed_id": bob.id, "text": "Well seen",
            "caption": "#sun", "location": "Here", "alt": "Hills", "content_type": "image/jpeg", "size": 9,
            "focus": {"x": 50, "y": 50}, "passkey_after_password": False, "passkey_id": "7",
            "everywhere": True,
            "user_ids": [bob.id, cem.id], "read_receipts": False, "muted": True, "name": "Some",
            "records": [{"value": 1}], "path": ["Club", "2004"], "paths": [["Club"]],
        }  # fmt: skip
        if {"{post_id}", "{comment_id}", "{media_id}"} & set(re.findall(r"{\w+}", path)):
            made = await self.ada.post_photo(picture((self.users, 0, 0)))
            self.fields |= {"post_id": made["id"], "media_id": made["media"][0]["id"]}
            comment = await self.ada.call("POST", f"/v1/posts/{made['id']}/comments", json={"text": "Mine"})
            self.fields["comment_id"] = comment["id"]
        if "/people/me" in template:
            people = [{"user_id": self.ada.id, "media_id": self.fields["media_id"]}]
            await self.ada.call("PUT", f"/v1/posts/{made['id']}/people", json={"people": people})
        if path.startswith("/v1/groups"):
            await self.node.admin.put("/v1/admin/group-settings", json={"makers": "members"})
            group = await self.ada.call("POST", "/v1/groups", json={"name": f"Class {self.users}"})
            self.fields |= {"group_id": group["id"], "name": f"Section {self.users}"}
        if "{archive_id}" in path:
            self.fields["archive_id"] = (await self.ada.call("POST", "/v1/archives", json={}))["id"]
        if "{link_id}" in path:
            self.fields["link_id"] = (await self.ada.call("POST", "/v1/guest-links", json={}))["id"]
        if "{key_id}" in path:
            made = await self.ada.call("POST", "/v1/api-keys", json={"name": "bot"})
            self.fields["key_id"] = made["id"]
        if "{conversation_id}" in path:
            body = {"user_ids": [bob.id], "name": "Friends"}
            made = await self.ada.call("POST", "/v1/conversations", json=body)
            sent = await self.ada.call(
                "POST", f"/v1/conversations/{made['id']}/messages", json={"text": "Hi"}
            )
            self.fields |= {"conversation_id": made["id"], "message_id": sent["id"], "name": "Others"}
        if path.endswith("/close-friend"):
            await self.ada.call("POST", f"/v1/follow-requests/{cem.id}/accept")
        if template in ("/v1/stories", "/v1/media/{media_id}"):
            self.fields["media_id"] = await uploaded(self.ada)
            await self.node.settled()
        if path.startswith(("/v1/highlights", "/v1/stories/")):
            author = cem if path.endswith("/reaction") else self.ada
            if author is cem:
                await self.ada.follow(cem)
                self.fields["reaction"] = "🔥"
            self.fields["story_id"] = (await post_story(author))["id"]
            self.fields |= {"title": "Best", "story_ids": [self.fields["story_id"]]}
        if "{highlight_id}" in path:
            made = {name: self.fields[name] for name in ("title", "story_ids")}
            self.fields["highlight_id"] = (await self.ada.call("POST", "/v1/highlights", json=made))["id"]
        if path.startswith("/v1/album"):
            await self.prepare_album(path)
        if path in (
            "/v1/library/preview",
            "/v1/library/change",
        ):  # A second shift would change the time again.
            photo = await upload(self.ada, 1, taken="2020:03:01 10:00:00")
            self.fields |= {"media_ids": [photo["id"]], "action": "shift", "shift_s": 3600}
        if path == "/v1/library/undo":
            photo = await upload(self.ada, 1, taken="2020:03:01 10:00:00")
            self.fields["changes"] = [{"media_ids": [photo["id"]], "action": "shift", "shift_s": -3600}]
        if path.startswith("/v1/library/"):
            await self.node.settled()
        if path.startswith("/v1/trash"):
            self.fields["post_ids"] = [(await self.ada.post_photo())["id"]]
            if path != "/v1/trash":
                await self.ada.call("POST", "/v1/trash", json={"post_ids": self.fields["post_ids"]})
        if "{collection_id}" in path:
            made = await self.ada.call("POST", "/v1/saved/collections", json={"name": "Light"})
            self.fields["collection_id"] = made["id"]
        if path.startswith("/v1/topics"):
            self.fields["name"] = f"topic-{self.users}"
            if "{name}" in path:
                await self.ada.call("POST", "/v1/topics", json={"name": self.fields["name"]})
        if path.startswith("/v1/webhooks"):  # to this node itself, about events that do not happen
            hook = {"url": self.node.url.replace("http:", "https:"), "topic": "network.reported"}
            self.fields |= hook
            if "{webhook_id}" in path:
                self.fields["webhook_id"] = (await self.ada.call("POST", "/v1/webhooks", json=hook))["id"]
        if path.startswith("/v1/booking/"):
            await self.prepare_event(path)
        if path.startswith("/v1/contests"):
            await self.prepare_contest(path, bob)
        if path == "/v1/reports":
            self.fields |= {"kind": "user", "id": bob.id, "category": "spam"}

    async def prepare_album(self, path):
        """Create an album of ada, with a photo if the route needs one."""
        self.fields |= {"title": "Walk", "position": 1}
        self.fields["album_id"] = (await self.ada.call("POST", "/v1/albums", json={"title": "Old"}))["id"]
        if path.endswith(("/sort", "/move", "/remove", "/delete", "/accept", "/reject")):
            uploads = f"/v1/albums/{self.fields['album_id']}/uploads"
            photo = await self.ada.call("POST", uploads, files={"photo": picture()})
            self.fields |= {"by": "name", "photo_ids": [photo["id"]], "post_ids": [photo["post_id"]]}
        if "/photos" in path:
            self.fields["post_ids"] = [self.fields.get("post_id") or (await self.ada.post_photo())["id"]]
        if "{media_id}" in path:
            added = {"post_ids": self.fields["post_ids"]}
            await self.ada.call("POST", f"/v1/albums/{self.fields['album_id']}/photos", json=added)

    async def prepare_contest(self, path, other):
        """Create a season or a contest of ada, with the judge or the entry that the route needs."""
        ada = self.ada
        self.fields |= {"title": "Swan", "theme": "Fog", "deadline": in_days(1), "category": "spam"}
        if "{season_id}" in path:
            self.fields["season_id"] = (await ada.call("POST", "/v1/contests/seasons", json={"title": "A"}))[
                "id"
            ]
        if path.endswith("/take-over"):
            group = await new_group(self.node, ada, other, name=f"Club {self.users}")
            season = await other.call(
                "POST", "/v1/contests/seasons", json={"title": "B", "group_id": group.id}
            )
            await ada.call("DELETE", f"{group.path}/members/{other.id}")
            self.fields["season_id"] = season["id"]
        if "{contest_id}" not in path:
            return
        contest = await new_contest(ada)
        self.fields["contest_id"] = contest.rpartition("/")[2]
        self.fields["judge_id"] = (await ada.call("POST", f"{contest}/judges", json={"name": "Jo"}))["id"]
        if "{entry_id}" in path:
            self.fields["entry_id"] = (await enter(other if "/reports" in path else ada, contest, "Duck"))[
                "id"
            ]
        if path.endswith("/entries"):
            self.fields["post_id"] = (await ada.post_photo())["id"]
        if path.endswith(("/publish", "/end-marking")):
            await ada.call("POST", f"{contest}/close")

    async def prepare_event(self, path):
        """Create an event of ada, with a booking of hers."""
        wanted = {"title": "Walk", "starts_at": "2100-01-01T18:00:00Z", "seats": 9}
        if "{event_id}" in path:
            made = await self.ada.call("POST", "/v1/booking/events", json=wanted)
            event = f"/v1/booking/events/{made['id']}/reservations"
            held = await self.ada.call("POST", event, json={"count": 1})
            self.fields |= {"event_id": made["id"], "number": held["id"]}
        if path.endswith("/reservations"):
            wanted = {"count": 2}
        elif path.endswith("/check-in"):
            booked = await self.ada.call("POST", f"{event}/{held['id']}/confirm")
            wanted = {"code": booked["ticket"]}
        self.fields |= wanted

    def request(self, path, operation):
        """Return the arguments of a request in which every field has a value."""
        path = path.format_map(self.fields)
        if "requestBody" not in operation:
            return path, {}
        ((kind, content),) = operation["requestBody"]["content"].items()
        if kind == "application/octet-stream":
            return path, {"content": b"any bytes"}
        schema = content["schema"]
        if name := schema.get("$ref"):
            schema = self.api["components"]["schemas"][name.rpartition("/")[2]]
        lacking = set(schema.get("required", ())) - {*self.fields, "photo"}
        assert not lacking, f"{path}: add values for {lacking} to `Requests.fields`"
        values = {name: self.fields[name] for name in schema["properties"] if name in self.fields}
        if kind == "application/json":
            return path, {"json": values}
        return path, {
            "data": values,
            "files": {"photo": ("x.jpg", picture((0, self.users, 0)), "image/jpeg")},
        }

    async def seen(self, template):
        """Return what ada can read about herself, and about the kind of things that a route changes."""
        await self.node.settled()
        found, kind = {}, "/".join(template.split("/")[:3])
        for path, item in self.api["paths"].items():
            if "get" not in item or not (path in OWN or path.startswith(kind)) or CHANGING.search(path):
                continue
            if set(re.findall(r"{(\w+)}", path)) <= set(self.fields):
                answer = await self.ada.ask("GET", path.format_map(self.fields))
                found[path] = STAMP.sub("", SIGNATURE.sub("", answer.text))
        assert len(found) >= len(OWN)
        return found


@pytest.mark.slow
@pytest.mark.parametrize("part", range(PARTS))
async def test_each_repeated_request_takes_effect_once(node, monkeypatch, part):
    monkeypatch.setattr(ArchiveBuilder, "_due", lambda *_: [])  # archives stay as requested
    api = (await node.http.get("/openapi.json")).json()
    requests = Requests(node, api)
    tried = set()
    for template, item in list(api["paths"].items())[part::PARTS]:
        for method in {"post", "patch", "delete"} & set(item):
            operation = item[method]
            keyed = "Idempotency-Key" in [one["name"] for one in operation["parameters"]]
            if not template.startswith("/v1/") or template.startswith(("/v1/admin/", "/v1/sessions")):
                continue
            if template == TOKENS or any(part in template for part in OTHERS):
                continue
            if template.startswith("/v1/uploads") or "/captions/" in template:
                continue  # test_tus.py repeats requests as the protocol demands; photos have no captions
            assert keyed is (method == "post"), template
            tried.add((method, template))
            await requests.prepare(template)
            path, request = requests.request(template, operation)
            request["headers"] = KEY if keyed else {}
            first = await requests.ada.ask(method, path, **request)
            assert first.status_code < 300, (path, first.text)
            after = await requests.seen(template)
            again = await requests.ada.ask(method, path, **request)
            if method == "delete":
                assert again.status_code in (first.status_code, 404), (path, again.text)
            elif path == "/v1/users/me/delete":
                assert again.status_code == 401  # the sessions ended with the account
            else:
                assert again.status_code == first.status_code, (path, again.text)
                if '"processing"' in first.text:  # the photo may be ready since
                    assert next(iter(again.json().items())) == next(iter(first.json().items())), path
                elif "access_token" not in again.text:  # tokens are different in each response
                    assert SIGNATURE.sub("", again.text) == SIGNATURE.sub("", first.text), path
            assert await requests.seen(template) == after, path
    assert len(tried) > 10


async def test_a_retry_whose_result_was_deleted_gets_a_documented_404(node):
    ada = await node.sign_up("ada")
    archive = await ada.call("POST", "/v1/archives", json={}, headers=KEY)
    await ada.call("DELETE", f"/v1/archives/{archive['id']}")
    assert (await ada.ask("POST", "/v1/archives", json={}, headers=KEY)).status_code == 404
    paths = (await node.http.get("/openapi.json")).json()["paths"]
    assert "404" in paths["/v1/archives"]["post"]["responses"]
