"""Writes through the public API, records what was acknowledged, and looks for it on every node."""

from collections import Counter
from itertools import count
from random import Random
from urllib.parse import urlsplit

from blake3 import blake3

from tests.chaos.load_clients import PASSWORD
from tests.crash.load_clients import photograph
from tests.hosts.network import wait_until


class Ledger:
    """The writes of one user. Each write is sent once to `via`, anything with the `request` of a `Host`, and
    its response is returned whatever the status. Further arguments go to httpx, which may raise."""

    def __init__(self, via, username="ann"):
        response = via.request("POST", "/v1/users", json={"username": username, "password": PASSWORD})
        assert response.status_code == 201, response.text
        self.user_id = response.json()["user"]["id"]
        self.headers = {"Authorization": f"Bearer {response.json()['access_token']}"}
        self.posts = {}  # id → caption
        self.comments = {}  # text → the post's id
        self.likes = set()  # ids of posts
        self._numbers = count(1)

    def post(self, via, photo=None, **request):
        """Post a JPEG file, by default a new small one."""
        number = next(self._numbers)
        files = {"photo": ("photo.jpg", photo or photograph(Random(number)), "image/jpeg")}
        form = {"caption": f"photo {number}"}
        response = via.request("POST", "/v1/photos", headers=self.headers, files=files, data=form, **request)
        if response.is_success:
            self.posts[response.json()["photo_id"]] = form["caption"]
        return response

    def complete_post(self, via, photo=None):
        """Post a photo, wait until it accepts comments and likes, and return the post's id."""
        response = self.post(via, photo)
        assert response.status_code == 201, response.text
        post_id = response.json()["photo_id"]
        wait_until(lambda: self._get(via, f"/v1/posts/{post_id}").json()["upload_status"] == "complete")
        return post_id

    def comment(self, via, post_id, **request):
        text = f"comment {next(self._numbers)}"
        path = f"/v1/posts/{post_id}/comments"
        response = via.request("POST", path, headers=self.headers, json={"text": text}, **request)
        if response.is_success:
            self.comments[text] = post_id
        return response

    def like(self, via, post_id, **request):
        response = via.request("POST", f"/v1/posts/{post_id}/like", headers=self.headers, **request)
        if response.is_success:
            self.likes.add(post_id)
        return response

    def check(self, *hosts):
        """Wait until each node serves every acknowledged write, and no write twice."""
        for host in hosts:
            wait_until(lambda host=host: self._is_kept(host), f"the acknowledged writes at {host.name}")

    def _is_kept(self, host):
        posts = {post["id"]: post for post in self._list(host, f"/v1/users/{self.user_id}/photos", "photos")}
        assert not (lost := self.posts.keys() - posts.keys()), f"lost posts: {lost}"
        _require_unique(post["caption"] for post in posts.values())
        for post in map(posts.get, self.posts):
            assert post["upload_status"] == "complete", post
            path = urlsplit(post["photo_url"]).path
            assert blake3(self._get(host, path).content).hexdigest() in path, post
        for post_id in set(self.comments.values()):
            comments = self._list(host, f"/v1/posts/{post_id}/comments", "comments")
            texts = [comment["text"] for comment in comments]
            acknowledged = {text for text, commented in self.comments.items() if commented == post_id}
            assert not (lost := acknowledged - set(texts)), f"lost comments: {lost}"
            _require_unique(texts)
        for post_id in self.likes:
            users = self._list(host, f"/v1/posts/{post_id}/likes", "users")
            assert self.user_id in [user["id"] for user in users], f"lost like of {post_id}"
        return True

    def _get(self, via, path):
        response = via.request("GET", path, headers=self.headers)
        assert response.status_code == 200, f"{path}: {response.status_code} {response.text}"
        return response

    def _list(self, host, path, name):
        page = self._get(host, f"{path}?limit=100").json()
        entries = page[name]
        while page["next_cursor"]:
            page = self._get(host, f"{path}?limit=100&cursor={page['next_cursor']}").json()
            entries += page[name]
        return entries


def _require_unique(texts):
    assert not (twice := [text for text, times in Counter(texts).items() if times > 1]), f"twice: {twice}"
