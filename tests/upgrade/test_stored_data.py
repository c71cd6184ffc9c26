"""The data, backups, buckets and archives of every release open in this version, complete.

See `make_data.py` for their content. The clock of each node is set relative to the time at which its data was
made, so that no result depends on today's date.
"""

import json
import tarfile
import time
import zipfile
from base64 import b32decode
from calendar import timegm
from contextlib import contextmanager

import pytest

from node.features.federation import signatures
from node.features.sign_in.totp import STEP_S, code_at
from tests.chaos.processes import heliograph
from tests.cli.live import Person as Terminal
from tests.crash.node_process import ROOT, NodeProcess
from tests.node.features.oauth.apps import bearer
from tests.node.features.picture_search.progress import ALL_MATCH
from tests.upgrade import level_12, level_13
from tests.upgrade.make_data import (
    FLAGS,
    PASSPHRASE,
    PASSWORDS,
    Person,
    blob_files,
    hash_of,
    lasting,
    note_place,
    photos_in,
    view,
)
from tests.upgrade.other_servers import SITE_FLAGS, SITE_URL, eventually, other_servers
from tests.upgrade.surroundings import environment

FIXTURES = ROOT / "tests" / "fixtures"
LEVEL_1, LEVEL_8 = "format-1", "format-1-level-8"
LEVEL_12, LEVEL_13 = "format-1-level-12", "format-1-level-13"
LATER_LEVELS = ["format-1-level-9", "format-1-level-10", "format-1-level-11", LEVEL_12, LEVEL_13]
LATER_SITES = pytest.mark.parametrize("name", LATER_LEVELS)
DATA_AND_BACKUP = pytest.mark.parametrize("is_restored", [False, True], ids=["data", "backup"])
SOON_S = 60  # nothing has expired by then
YEARS_S = 3 * 365 * 86400


class StoredSite:
    """The files of one release, unpacked into `folder`, at `later_s` after they were made."""

    def __init__(self, name, folder, later_s=SOON_S):
        self.source, self.folder, self.data = FIXTURES / name, folder, folder / "data"
        self.seen = json.loads((self.source / "seen.json").read_text())
        issued = self.source / "issued.json"
        self.issued = json.loads(issued.read_text()) if issued.exists() else {}
        self.shift_s = int(self.unpack("data") + later_s - time.time())
        note_place(self.data)

    def unpack(self, part):
        """Returns the time of its newest file."""
        with tarfile.open(self.source / f"{part}.tar.xz") as archive:
            archive.extractall(self.folder, filter="fully_trusted")
            return max(member.mtime for member in archive)

    def run(self, *flags, ports=None):
        """Start a node, and wait for its search index, which it may have to build."""
        node = NodeProcess(self.data, *FLAGS, *flags, env=environment(ports, self.shift_s))
        while node.status()["search_index"] != "current":
            time.sleep(0.02)
        return node

    @contextmanager
    def run_with_servers(self):
        """Yield the node, and the servers with the stored objects."""
        self.unpack("bucket")
        with other_servers(self.folder / "servers") as servers:
            objects = self.folder / "bucket"
            for path in filter(lambda path: path.is_file(), objects.rglob("*")):
                servers.bucket.put(path.relative_to(objects).as_posix(), path.read_bytes())
            servers.provider.clock_ahead_s = self.shift_s
            flags = (*servers.provider_flags, *ALL_MATCH) if "linked_user" in self.issued else ()
            with self.run(*servers.flags, *flags, ports=servers.ports) as node:
                yield node, servers

    def restore(self):
        """Let `data` be a directory that is restored from the backup."""
        self.unpack("backup")
        self.data = self.folder / "restored"
        (self.folder / "passphrase").write_text(PASSPHRASE)
        words = ("--data", self.data, "--passphrase-file", self.folder / "passphrase")
        heliograph("backup", "restore", self.folder / "backup", *words)


def is_still_there(before, now):
    """Whether `now` has everything of `before`. New fields and other titles of problems are allowed."""
    if isinstance(before, dict) and isinstance(now, dict):
        if "code" in before:
            before = {name: value for name, value in before.items() if name != "title"}
        return all(name in now and is_still_there(value, now[name]) for name, value in before.items())
    if isinstance(before, list) and isinstance(now, list):
        return len(before) == len(now) and all(map(is_still_there, before, now))
    return before == now


def corrected(document):
    """Return a recorded actor or note in the shape that Pixelfed and GoToSocial accept."""
    if document.get("type") == "Person":
        return {**document, "summary": document["summary"] or "<p></p>"}
    if isinstance(first := document.get("replies", {}).get("first"), str):
        return {**document, "replies": {**document["replies"], "first": {"id": first}}}
    return document


def sign_in(node):
    return [Person(node.url, name) for name in PASSWORDS]


def without_uploads(person, seen):
    """Wait until the person's uploads to albums have left their profile, and return the recorded answers
    without them."""
    if "/v1/album-uploads" in seen:  # the release already lists them there
        return seen
    _, grid = seen.get(f"/v1/users/{person.id}/photos", (0, {"photos": []}))
    uploads = [post for post in grid["photos"] if post.get("audience") == "me" and not post["caption"]]
    eventually(lambda: is_still_there(uploads, lasting(view(person, "/v1/album-uploads"))[1]["posts"]))

    def adapted(fields):
        if fields == grid:
            return {**fields, "photos": [post for post in grid["photos"] if post not in uploads]}
        if fields.get("id") == person.id and "post_count" in fields:
            return {**fields, "post_count": fields["post_count"] - len(uploads)}
        return fields

    return json.loads(json.dumps(seen), object_hook=adapted)


def with_seen_counts(seen):
    """Return the recorded answers, in which albums and single posts count only what their lists have."""

    def adapted(fields):
        _, listed = seen.get(f"/v1/albums/{fields.get('id')}/photos", (0, {}))
        if "photo_count" in fields and "photos" in listed:
            return {**fields, "photo_count": len(listed["photos"])}
        return fields

    seen = json.loads(json.dumps(seen), object_hook=adapted)
    for path, (status, post) in seen.items():
        if status == 200 and f"{path}/comments" in seen and "comment_count" in post:
            post["comment_count"] = len(seen[f"{path}/comments"][1]["comments"])
    return seen


def check_views(people, seen, expired=()):
    """Compare each answer with the recorded one. Returns the photos in them, each with one of its viewers."""
    photos = {}
    for person in people:
        for path, before in with_seen_counts(without_uploads(person, seen[person.name])).items():
            if path in expired:
                continue
            answer = view(person, path)
            expected = [before[0], corrected(before[1])] if path.startswith("/ap/") else before
            assert is_still_there(expected, lasting(answer)), (
                f"{person.name} {path}:\n{expected}\n{answer.text}"
            )
            photos |= {address.partition("?")[0]: (person, address) for address in photos_in(answer.text)}
    assert len(photos) > 20
    return photos


def check_photos(photos, remote_hashes):
    """The address of a local file contains the hash of its bytes."""
    for path, (person, address) in photos.items():
        assert hash_of(person, address) == remote_hashes.get(path, path.removeprefix("/media/")[:64]), path


def in_library(person, words=""):
    return set(person.do("GET", "/v1/library/ids", params={"q": words})["media_ids"])


def check_libraries(people, seen):
    """Each library has the photos of all posts and uploads, apart from those of guests that still wait."""
    for person in people:
        posts = person.do("GET", f"/v1/users/{person.id}/photos?limit=50")["photos"]
        posts += person.do("GET", "/v1/album-uploads?limit=50")["posts"]
        lists = (answer for path, (_, answer) in seen[person.name].items() if path.endswith("/waiting"))
        waiting = {photo["id"] for answer in lists for photo in answer.get("photos", ())}
        media, listed = {medium["id"] for post in posts for medium in post["media"]}, in_library(person)
        assert media - listed == waiting, person.name


def check_secrets(site, node, ada):
    """What the release has issued works, also after the keys are rotated."""
    issued = site.issued
    heliograph("keys", "rotate", "--data", node.data)
    secret = b32decode(issued["app"]["secret"].replace(" ", ""))
    code = code_at(secret, int(time.time() + site.shift_s) // STEP_S)
    confirmation = {"setup": issued["app"]["setup"], "code": code}
    ada.do("PUT", "/v1/users/me/security/authenticator-app", json=confirmation)
    assert ada.client.get(issued["guest_link"]).status_code == 200
    key = bearer(issued["api_key"])
    assert ada.do("GET", "/v1/topics/tides", headers=key)["name"] == "tides"
    messages = ada.do("GET", f"/v1/conversations/{issued['conversation']}/messages", headers=key)["messages"]
    assert [message["text"] for message in messages] == ["Shall we meet at the pier?"]


def check_app(app, ada):
    """The token reads and writes as ada, and the app's secret is accepted."""
    token = bearer(app["token"])
    assert ada.do("GET", "/api/v1/apps/verify_credentials", headers=token)["name"] == "Darkroom"
    assert ada.do("GET", "/api/v1/accounts/verify_credentials", headers=token)["id"] == ada.id
    status = ada.do("GET", "/api/v1/timelines/home", headers=token)[-1]
    assert ada.do("POST", f"/api/v1/statuses/{status['id']}/favourite", headers=token)["favourited"]
    ada.do("POST", "/oauth/revoke", data=app)
    assert ada.client.get("/api/v1/accounts/verify_credentials", headers=token).status_code == 401


def check_delivery(site, peer, ada):
    """A new post reaches the remote follower, under the id and the key that its server knows."""
    _, actor = site.seen["ada"][f"/ap/users/{ada.id}"]
    ada.post(14, "News for sam")
    _, path, headers, body = eventually(lambda: [sent for sent in peer.requests if b"News for" in sent[3]])[0]
    assert json.loads(body)["actor"] == actor["id"] == f"{SITE_URL}/ap/users/{ada.id}"
    request = signatures.SignedRequest("POST", peer.url + path, headers, body)
    assert signatures.matches(request, actor["publicKey"]["publicKeyPem"])


def test_every_stored_site_is_opened_here():
    assert {folder.name for folder in FIXTURES.glob("format-*")} == {LEVEL_1, LEVEL_8, *LATER_LEVELS}


@pytest.mark.parametrize("name", [LEVEL_1, LEVEL_8])
def test_everybody_sees_what_they_saw_in_an_early_release(name, tmp_path):
    site = StoredSite(name, tmp_path)
    with site.run() as node:
        ada, bruno, _ = people = sign_in(node)
        check_photos(check_views(people, site.seen), {})
        check_libraries(people, site.seen)
        if site.issued:
            check_secrets(site, node, ada)
        bruno.post(1, "Life goes on")
        assert node.stop() == 0
    heliograph("node", "check", "--data", site.data)


@pytest.mark.slow
@pytest.mark.parametrize("name", [LEVEL_1, LEVEL_8])
def test_a_backup_of_an_early_release_is_restored(name, tmp_path):
    site = StoredSite(name, tmp_path)
    site.restore()
    with site.run() as node:
        ada = Person(node.url, "ada")
        assert [post["caption"] for post in ada.do("GET", "/v1/feed")["posts"]] == [
            *("Three #album", "Only for friends #dusk", "Blue hour #dusk with @bruno")
        ]
        (post,) = ada.do("GET", f"/v1/users/{ada.id}/photos")["photos"]
        assert post["comment_count"] == 2  # the third came after the backup


@pytest.mark.slow
@LATER_SITES
def test_a_site_with_albums_an_app_remote_accounts_and_a_bucket_opens(name, tmp_path):
    site = StoredSite(name, tmp_path)
    on_disk = {path.stem for path in blob_files(site.data)}
    with site.run_with_servers() as (node, servers):
        assert node.said("recovered")["entries"] > 0, "the journal is not ahead of the shards"
        ada, bruno, _ = people = sign_in(node)
        photos = check_views(people, site.seen)
        check_photos(photos, site.issued["remote_photos"])
        check_libraries(people, site.seen)
        if name not in LATER_LEVELS[:2]:  # Albums keep the names of files from level 11 on.
            eventually(lambda: in_library(bruno, "a.jpg crane"))
        hashes = {path.removeprefix("/media/")[:64] for path in photos.keys() - site.issued["remote_photos"]}
        assert hashes & on_disk and len(hashes - on_disk) > 20, "the photos are not in both places"
        check_delivery(site, servers.peer, ada)
        check_app(site.issued["oauth"], ada)
        check_secrets(site, node, ada)


@pytest.mark.slow
@LATER_SITES
def test_years_later_only_notifications_and_the_trash_have_expired_and_the_bucket_is_complete(name, tmp_path):
    site = StoredSite(name, tmp_path, YEARS_S)
    with site.run_with_servers() as (node, _):
        ada, _, _ = people = sign_in(node)
        if "trash" in site.issued:
            level_13.check_expiry(node, people, site.issued["trash"])
        swept = json.loads(heliograph("storage", "sweep", "--json", "--data", site.data))
        assert swept["listed"] > 40 and (swept["missing"], swept["foreign"]) == (0, 0), swept
        expired = {"/v1/notifications", level_13.TRASH}
        check_photos(check_views(people, site.seen, expired), site.issued["remote_photos"])
        check_app(site.issued["oauth"], ada)
        assert node.stop() == 0
    heliograph("node", "check", "--data", site.data)


@pytest.mark.slow
@LATER_SITES
def test_a_backup_of_a_site_with_a_bucket_is_restored_without_the_bucket(name, tmp_path):
    site = StoredSite(name, tmp_path)
    site.restore()
    with site.run(*SITE_FLAGS) as node:
        ada, _, _ = people = sign_in(node)
        photos = check_views(people, json.loads((tmp_path / "backup" / "seen.json").read_text()))
        # The photos of other servers are only cached, so no backup has them.
        check_photos({path: photos[path] for path in photos.keys() - site.issued["remote_photos"]}, {})
        check_app(site.issued["oauth"], ada)
        assert node.stop() == 0
    heliograph("node", "check", "--data", site.data)


@pytest.mark.slow
@DATA_AND_BACKUP
@pytest.mark.parametrize("name", [LEVEL_12, LEVEL_13])
def test_vectors_a_video_a_contest_and_a_linked_account_still_work(name, is_restored, tmp_path):
    site = StoredSite(name, tmp_path)
    if is_restored:
        site.restore()
    level_12.install_model(site.data, tmp_path / "model")
    with site.run_with_servers() as (node, servers):
        ada = Person(node.url, "ada")
        level_12.check_vectors(node, ada, site.issued["vectors"])
        level_12.check_video(ada, site.issued["video"])
        level_12.check_contest(node, ada, site.issued["contest"])
        level_12.check_linked_account(node, servers.provider, site.issued["linked_user"])


@pytest.mark.slow
@DATA_AND_BACKUP
@pytest.mark.parametrize("name", [LEVEL_13])
def test_a_trash_a_tree_a_library_a_hand_over_and_a_retired_account_still_work(name, is_restored, tmp_path):
    site = StoredSite(name, tmp_path)
    if is_restored:
        site.restore()
    with site.run_with_servers() as (node, _):
        ada, bruno, _ = people = sign_in(node)
        assert level_13.check_tree(bruno) == site.issued["trash"]["tree"]
        level_13.check_restoring(node, people, site.issued["trash"])
        level_13.check_library(ada, site.issued["library"])
        level_13.check_showing_outside(node, ada, site.issued["outside"])
        level_13.check_invitation(node, site.issued["invitation"])
        level_13.check_hand_over(node, people, site.issued["leaving"])
        level_13.check_reinstating(node, site.issued["leaving"])
        assert node.stop() == 0
    heliograph("node", "check", "--data", site.data)


@pytest.mark.slow
@LATER_SITES
def test_an_archive_is_imported_into_a_new_site(name, tmp_path):
    archive = FIXTURES / name / "archive.zip"
    with zipfile.ZipFile(archive) as files:
        made_s = timegm(files.getinfo("heliograph.json").date_time)
        expected = {
            post["caption"]: [files.read(medium["file"]) for medium in post["media"]]
            for post in json.loads(files.read("posts/0001.json"))["posts"]
        }
    assert {caption: len(originals) for caption, originals in expected.items()} == {
        "Three #album": 3, "Still on the disk": 1, "": 1,
    }  # fmt: skip
    later = environment(shift_s=int(made_s + SOON_S - time.time()))
    with NodeProcess(tmp_path / "data", *FLAGS, env=later) as node:
        bruno, terminal = Person(node.url, "bruno", sign_up=True), Terminal(node.url, tmp_path / "home")
        terminal.type("login", "bruno", "--password-stdin", stdin=PASSWORDS["bruno"] + "\n")
        assert terminal.json("import", archive)["imported"] == len(expected)

        def processed_posts():
            posts = bruno.do("GET", f"/v1/users/{bruno.id}/photos")["photos"]
            posts += bruno.do("GET", "/v1/album-uploads")["posts"]
            return all(post["upload_status"] == "complete" for post in posts) and posts

        imported = {
            post["caption"]: [bruno.client.get(one["urls"]["original"]).content for one in post["media"]]
            for post in eventually(processed_posts)
        }
        if name == LEVEL_13:
            level_13.check_tree(bruno)
    assert imported == expected
