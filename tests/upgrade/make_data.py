"""Makes the small data directory of a data format that `test_stored_data.py` opens in every later version.

    python -m tests.upgrade.make_data 0eb86d6 tests/fixtures/format-1
    python -m tests.upgrade.make_data 310c4d2 tests/fixtures/format-1-level-8

Runs that release, lets a few people use it, and kills it, so that the journal holds commands that the shards
lack. Writes `data.tar.xz`, `backup.tar.xz` and `seen.json`: what each person was shown.
Releases with API keys also write `issued.json`: secrets that must keep working.
"""

import json
import re
import sys
import tarfile
import tempfile
from pathlib import Path
from random import Random
from urllib.parse import urlsplit

import httpx

from tests.chaos.processes import heliograph
from tests.crash.load_clients import photograph
from tests.crash.node_process import NodeProcess
from tests.upgrade.releases import FIRST_RELEASE, unpacked

PASSWORDS = {
    "ada": "correct horse battery",
    "bruno": "cafe\u0301 au lait matin",  # decomposed, as some keyboards send it
    "clara": "Tr\u00fcbe Tage im Mai",
}
PASSPHRASE = "a passphrase of the first release"
FLAGS = ("storage.segment_bytes=1048576", "storage.map_bytes=268435456")
LEFT_OUT = {"reserve", "lock"}  # a file of zeros, and the process that ran


class Person:
    """One user's session at a running node."""

    def __init__(self, url, name, *, sign_up=False):
        self.name = name
        self.client = httpx.Client(base_url=url, trust_env=False, timeout=60)
        form = {"username": name, "password": PASSWORDS[name]}
        signed_in = self.do("POST", "/v1/users" if sign_up else "/v1/sessions", json=form)
        self.client.headers["Authorization"] = f"Bearer {signed_in['access_token']}"
        self.id = signed_in["user"]["id"]

    def do(self, method, path, **request):
        answer = self.client.request(method, path, **request)
        assert answer.is_success, f"{method} {path}: {answer.status_code} {answer.text}"
        return answer.json() if answer.content else None

    def upload(self, picture):
        """The id of a medium that no post uses yet."""
        promised = self.do(
            "POST", "/v1/media/upload", json={"content_type": "image/jpeg", "size": len(picture)}
        )
        self.do("PUT", promised["upload_url"], content=picture, headers={"Content-Type": "image/jpeg"})
        return promised["media_id"]

    def post(self, seed, caption):
        files = {"photo": ("a.jpg", picture(seed), "image/jpeg")}
        return self.do("POST", "/v1/photos", files=files, data={"caption": caption})["photo_id"]


def picture(seed):
    return photograph(Random(seed), 96, 64)


def use(node):
    """Fill a new node; the people and their posts."""
    ada, bruno, clara = people = [Person(node.url, name, sign_up=True) for name in PASSWORDS]
    clara.do("PATCH", "/v1/users/me", json={"private": True, "display_name": "Clara", "bio": "For friends"})
    avatar = ada.upload(picture(9))
    node.settle()
    ada.do("PATCH", "/v1/users/me", json={"avatar_media_id": avatar})
    posts = [ada.post(1, "Blue hour #dusk with @bruno"), clara.post(2, "Only for friends #dusk")]
    album = {"media_ids": [bruno.upload(picture(seed)) for seed in (3, 4, 5)], "caption": "Three #album"}
    posts.append(bruno.do("POST", "/v1/posts", json=album)["id"])
    deleted = ada.post(6, "Soon deleted")
    node.settle()
    for reader, author in ((bruno, ada), (ada, bruno), (ada, clara), (bruno, clara)):
        reader.do("POST", "/v1/follows", json={"followed_id": author.id})
    clara.do("POST", f"/v1/follow-requests/{ada.id}/accept")  # bruno's request stays open
    for person in (bruno, clara):
        person.do("POST", f"/v1/posts/{posts[0]}/like")
        person.do(
            "POST", f"/v1/posts/{posts[0]}/comments", json={"text": f"What a light, says {person.name}."}
        )
    ada.do("DELETE", f"/v1/posts/{deleted}")
    ada.upload(picture(7))  # never posted
    node.settle()
    return people, posts


def use_later_features(people):
    """Fill tables that the first release lacks, and return the secrets that were issued."""
    ada, bruno, _ = people
    conversation = ada.do("POST", "/v1/conversations", json={"user_ids": [bruno.id]})["id"]
    ada.do("POST", f"/v1/conversations/{conversation}/messages", json={"text": "Shall we meet at the pier?"})
    ada.do("POST", "/v1/topics", json={"name": "tides"})
    app = ada.do("GET", "/v1/users/me/security/authenticator-app")
    return {
        "conversation": conversation,
        "api_key": ada.do("POST", "/v1/api-keys", json={"name": "bot", "scope": "all"})["key"],
        "guest_link": urlsplit(ada.do("POST", "/v1/guest-links", json={})["url"]).path,
        "app": {"setup": app["setup"], "secret": app["secret"]},
    }


def addresses(people, posts):
    """What each person looks at."""
    users = (f"/v1/users/{one.id}{part}" for one in people for part in ("", "/photos", "/followers"))
    parts = (f"/v1/posts/{post}{part}" for post in posts for part in ("", "/likes", "/comments"))
    return ("/v1/users/me", "/v1/feed", "/v1/notifications", "/v1/follow-requests", *users, *parts)


def seen(person, path):
    """The answer without what expires: `[status, body]`."""
    answer = person.client.get(path)
    return [answer.status_code, json.loads(re.sub(r"\?(viewer|expires)=[^\"]*", "", answer.text))]


def pack(folder, archive):
    """Write the files of `folder` to a small tar archive."""

    def kept(member):
        return None if Path(member.name).name in LEFT_OUT else member

    with tarfile.open(archive, "w:xz", preset=9) as tar:
        tar.add(folder, folder.name, filter=kept)


def main(release, out):
    out.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as folder:
        root, data, backup = (
            unpacked(release, Path(folder, "release")),
            Path(folder, "data"),
            Path(folder, "backup"),
        )
        with NodeProcess(data, *FLAGS, root=root) as node:
            people, posts = use(node)
            if release != FIRST_RELEASE:
                (out / "issued.json").write_text(json.dumps(use_later_features(people), indent=1) + "\n")
            Path(folder, "passphrase").write_text(PASSPHRASE)
            words = ("--passphrase-file", f"{folder}/passphrase", "--data", data)
            heliograph("backup", "create", backup, *words, root=root)
            people[1].do("POST", f"/v1/posts/{posts[0]}/comments", json={"text": "After the backup."})
            shown = {one.name: {path: seen(one, path) for path in addresses(people, posts)} for one in people}
            node.kill()
        pack(data, out / "data.tar.xz")
        pack(backup, out / "backup.tar.xz")
    (out / "seen.json").write_text(json.dumps(shown, indent=1, ensure_ascii=False) + "\n")


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
