"""The stored site's groups, contests, video in an album, linked account and vectors.

Each `use_…` function makes some of them in `make_data.py`. The `check_…` functions cover what a comparison of
recorded answers cannot.
"""

import re
from datetime import UTC, datetime, timedelta
from random import Random
from urllib.parse import urljoin

import httpx
import pytest
from blake3 import blake3

from bench.content.tiny_model import write_tiny_model
from node.features.picture_search.model.installer import install
from tests.crash.load_clients import photograph
from tests.node.features.oidc.sites import JOIN, START, fields_of, path_of
from tests.node.features.picture_search.progress import CHOICE, STATUS
from tests.node.features.video.sample_videos import video
from tests.node.web.visitors import HTML, csrf_of
from tests.upgrade.other_servers import eventually

LINKED_NAME, LINKED_SUBJECT = "fiona", "pupil-17"


def as_admin(node, method, path, body=None):
    token = (node.data / "keys" / "admin.token").read_text().strip()
    headers = {"Authorization": f"Bearer {token}"}
    url = node.admin_url + path
    answer = httpx.request(method, url, json=body, headers=headers, trust_env=False, timeout=60)
    return answer.raise_for_status().json()


def photo_file(seed):
    return {"photo": ("a.jpg", photograph(Random(seed), 96, 64), "image/jpeg")}


def use_groups(node, people, folder):
    """Make a managed group without clara, whose album has a photo and a video, and a group that she asks to
    join. Returns the paths that show them, and what `check_video` needs."""
    ada, bruno, clara = people
    group_ids = []
    for name, joining in (("7a", "managed"), ("Darkroom", "on_request")):
        group_ids.append(as_admin(node, "POST", "/v1/groups", {"name": name, "joining": joining})["id"])
        as_admin(node, "POST", f"/v1/groups/{group_ids[-1]}/members", {"user_ids": [ada.id], "leader": True})
    managed, on_request = (f"/v1/groups/{group_id}" for group_id in group_ids)
    ada.do("POST", f"{managed}/members", json={"user_ids": [bruno.id]})
    clara.do("PUT", f"{on_request}/membership")
    album = (
        "/v1/albums/" + ada.do("POST", "/v1/albums", json={"title": "Zoo", "group_id": group_ids[0]})["id"]
    )
    node.settle()
    ada.do("POST", f"{album}/uploads", files=photo_file(24))
    clip = video(folder / "clip.mp4", (160, 90), 1, 10).read_bytes()
    post = "/v1/posts/" + bruno.do("POST", f"{album}/uploads", files={"photo": ("a.mp4", clip)})["post_id"]
    eventually(lambda: bruno.do("GET", post)["upload_status"] == "complete")
    eventually(lambda: bruno.do("GET", post)["media"][0]["video"]["progress"] is None)
    node.settle()
    assert clara.client.get(album).status_code == 404
    paths = [
        *("/v1/groups", managed, f"{managed}/members", f"{managed}/albums", f"{on_request}/requests"),
        *(album, f"{album}/photos", post),
    ]
    return paths, {"album": album, "segments": segment_hashes(ada, album)}


def segment_hashes(person, album):
    """Play the album's video, and return the hashes of the files that its playlists name."""
    (shown,) = (photo for photo in person.do("GET", f"{album}/photos")["photos"] if photo.get("video"))
    urls, hashes = [path_of(shown["video"]["hls"])], set()
    for url in urls:
        answer = person.client.get(url).raise_for_status()
        if answer.content.startswith(b"#EXTM3U"):
            named = re.findall(r'(?<=URI=")[^"]+|^[^#\s]\S*', answer.text, re.MULTILINE)
            urls += [urljoin(url, name) for name in named]
        else:
            hashes.add(blake3(answer.content).hexdigest())
    assert hashes
    return sorted(hashes)


def check_video(ada, issued):
    assert segment_hashes(ada, issued["album"]) == issued["segments"]


def use_contests(node, people):
    """Publish a members' vote, and leave another contest of its season with a judge. Returns the paths that
    show them, and what `check_contest` needs."""
    ada, bruno, clara = people
    season_id = ada.do("POST", "/v1/contests/seasons", json={"title": "Winter"})["id"]
    deadline = (datetime.now(UTC) + timedelta(days=1)).isoformat()

    def closed_contest(seed, **fields):
        body = {"deadline": deadline, "season_id": season_id, **fields}
        contest = "/v1/contests/" + ada.do("POST", "/v1/contests", json=body)["id"]
        entries = [
            person.do("POST", f"{contest}/uploads", files=photo_file(number), data={"title": f"No. {number}"})
            for number, person in enumerate((bruno, clara), seed)
        ]
        node.settle()
        ada.do("POST", f"{contest}/close")
        return contest, [entry["id"] for entry in entries]

    voted, entry_ids = closed_contest(25, theme="Water", judging="members")
    for voter, entry_id, mark in zip((clara, bruno), entry_ids, (5, 3), strict=True):
        voter.do("PUT", f"{voted}/marks", json={"marks": [{"entry_id": entry_id, "mark": mark}]})
    ada.do("POST", f"{voted}/end-marking")
    node.settle()
    ada.do("POST", f"{voted}/publish")
    judged, entry_ids = closed_contest(27, theme="Frost")
    judge_page = ada.do("POST", f"{judged}/judges", json={"name": "Jo"})["path"]
    marks = [{"entry_id": entry_id, "mark": mark} for mark, entry_id in enumerate(entry_ids, 17)]
    ada.do("PUT", f"{judged}/marks", json={"marks": marks})
    node.settle()
    paths = [
        *(contest + part for contest in (voted, judged) for part in ("", "/entries", "/marks", "/results")),
        *(f"/v1/contests/seasons/{season_id}{part}" for part in ("", "/table")),
    ]
    return paths, {"path": judged, "judge_page": judge_page}


def check_contest(node, ada, issued):
    """The judge's link opens, and the stored marks give the results."""
    page = httpx.get(node.url + issued["judge_page"], headers=HTML, trust_env=False, timeout=60)
    assert "Frost" in page.raise_for_status().text
    ada.do("POST", f"{issued['path']}/publish")
    entries = ada.do("GET", f"{issued['path']}/results")["entries"]
    assert [(entry["title"], entry["score"]) for entry in entries] == [("No. 28", 18), ("No. 27", 17)]
    assert all(ada.client.get(path_of(entry["photo_url"])).status_code == 200 for entry in entries)


def sign_in_at_provider(browser, provider):
    started = browser.post(START, data=fields_of(browser.get("/sign-in", headers=HTML), START))
    claims = {"preferred_username": LINKED_NAME, "groups": ["pupils", "7a"]}
    browser.get(path_of(provider.approve(started.headers["location"], LINKED_SUBJECT, **claims)))


def use_provider(node, provider):
    """Let the provider admit a pupil of the managed group, who hides from visitors. Returns her id."""
    with httpx.Client(base_url=node.url, trust_env=False, timeout=60) as browser:
        sign_in_at_provider(browser, provider)
        browser.post(JOIN, data=fields_of(browser.get(JOIN, headers=HTML), JOIN))
        headers = {"Heliograph-CSRF": csrf_of(browser.get("/settings", headers=HTML).text, "/preferences")}
        answer = browser.patch("/v1/users/me", json={"members_only": True}, headers=headers)
        node.settle()
        return answer.raise_for_status().json()["id"]


def check_linked_account(node, provider, user_id):
    with httpx.Client(base_url=node.url, trust_env=False, timeout=60) as browser:
        assert browser.get(f"/v1/users/{user_id}").status_code == 404
        sign_in_at_provider(browser, provider)
        assert browser.get("/v1/users/me").json()["id"] == user_id


def install_model(data, folder):
    install(data, write_tiny_model(folder), folder, lambda *_: lambda _: None, reserve_bytes=0)


def similar_photos(node, person, post_id):
    """Return their scores by medium, which depend only on the stored vectors."""
    eventually(lambda: as_admin(node, "GET", STATUS)["state"] == "complete")
    pictures = person.do("GET", f"/v1/posts/{post_id}/similar", params={"limit": 100})["pictures"]
    assert len(pictures) > 5
    return {picture["media"]["id"]: picture["score"] for picture in pictures}


def use_picture_search(node, people, post_id, folder):
    """Index all photos but clara's. Returns what `check_vectors` needs."""
    ada, _, clara = people
    clara.do("PUT", CHOICE, json={"allowed": False})
    install_model(node.data, folder / "model")
    return {"post_id": post_id, "scores": similar_photos(node, ada, post_id)}


def check_vectors(node, ada, issued):
    """The node, which needs the model, finds the same photos without computing any vector again."""
    assert similar_photos(node, ada, issued["post_id"]) == pytest.approx(issued["scores"], abs=0.001)
    assert node.metric("heliograph_picture_vectors_total") == 0
