"""Checks the cluster after all faults: no acknowledged write is lost, none took effect twice, and all nodes
return the same."""

import json
from collections import Counter

import trio
from blake3 import blake3

PAGE = 100
REST_TIMEOUT_S = 240.0  # for pending jobs, messages and work to finish
UNDER_WAY = ("messages_under_way", "partitions_working", "media_jobs_running", "media_jobs_waiting")
FEED_TIMEOUT_S = 30.0  # for new posts to appear in the feeds of all nodes
LOAD_TIMEOUT_S = 180


class InvariantViolated(AssertionError):
    """An invariant does not hold."""


async def enough_load(history, posts, operations=0):
    """Wait until the clients have exceeded these counts, because with fewer the checks prove little."""
    deadline = trio.current_time() + LOAD_TIMEOUT_S
    while len(history.posts) <= posts or len(history.spans) <= operations:
        assert trio.current_time() < deadline, f"the clients make no progress: {history.reasons}"
        await trio.sleep(0.1)


async def everything(clients, nodes):
    """Compare the recorded history with the responses of each node, then compare the digests of the nodes."""
    await history_kept(clients, nodes)
    await digests_equal(nodes)


async def history_kept(clients, nodes):
    history = clients.history
    if history.violations:
        raise InvariantViolated(f"{len(history.violations)} violations: {history.violations[:5]}")
    duplicate_names = [name for name, times in history.names.items() if times > 1]
    if duplicate_names:
        raise InvariantViolated(f"names given to two accounts: {duplicate_names}")
    await _at_rest(nodes)
    async with trio.open_nursery() as nursery:
        for node in nodes:
            nursery.start_soon(_looks_right, clients, node)


def no_failed_requests(nodes):
    """No handler has raised an unexpected error. Clients do not see those of reader processes."""
    for node in nodes:
        log = node.process.log.read_text(errors="replace")  # of all its starts
        if lines := [line for line in log.splitlines() if '"request_failed"' in line]:
            raise InvariantViolated(f"node {node.number}: {len(lines)} requests failed: {lines[0]}")


async def _at_rest(nodes):
    """Wait until no node has pending work. A job whose node was killed waits until its claim expires."""
    deadline = trio.current_time() + REST_TIMEOUT_S
    while True:
        found = [await trio.to_thread.run_sync(node.ask, "GET", "/v1/admin/status") for node in nodes]
        if not any(one[name] for one in found for name in UNDER_WAY):
            break
        if trio.current_time() > deadline:
            raise InvariantViolated(f"work is still pending after {REST_TIMEOUT_S:.0f} s: {found}")
        await trio.sleep(0.3)
    if letters := [one["dead_letters"] for one in found if one["dead_letters"]]:
        raise InvariantViolated(f"{letters} messages became dead letters")
    for node in nodes:
        # All posted photos are valid.
        failed = (await trio.to_thread.run_sync(node.ask, "GET", "/v1/admin/media/failed"))["failed"]
        if failed:
            raise InvariantViolated(f"node {node.number}: valid photos are marked as failed: {failed[:5]}")


async def _looks_right(clients, node):
    for person in clients.people:
        await _posts(clients.history, person, node)
        await _edges(clients, person, node)
        await _feed(clients, person, node)
    for post in sorted({post for post, _ in clients.history.posts.values()}):
        await _post(clients, post, node)


async def libraries(clients, node):
    """Each person's library has the photos on their profile."""
    for person in clients.writers:
        posts = await _pages(person, node, f"/v1/users/{person.id}/photos", "photos")
        listed = await _pages(person, node, "/v1/library/ids", "media_ids")
        if sorted(listed) != sorted(medium["id"] for post in posts for medium in post["media"]):
            raise InvariantViolated(
                f"node {node.number}: the library of {person.name} differs from the profile"
            )


async def _pages(person, node, path, name):
    found, cursor = [], ""
    while True:
        answer = await _patient(
            person, node, f"{path}?limit={PAGE}" + (f"&cursor={cursor}" if cursor else "")
        )
        found += answer[name]
        cursor = answer["next_cursor"]
        if not cursor:
            return found


async def _patient(person, node, path):
    answer = await _response(person, node, path)
    if answer.status_code != 200:
        raise InvariantViolated(f"node {node.number}: {path}: {answer.status_code} {answer.text}")
    return answer.json()


async def _response(person, node, path):
    """Repeat a read while the node asks for that, as it does when a busy machine makes its peers late."""
    from tests.chaos.load_clients import TryAgain

    with trio.fail_after(FEED_TIMEOUT_S):
        while True:
            try:
                return await person.ask("GET", path, node=node)
            except TryAgain:
                await trio.sleep(0.1)


async def _posts(history, person, node):
    """Each acknowledged post exists once and is complete. A post without a response exists at most once, and
    there are no others."""
    found = await _pages(person, node, f"/v1/users/{person.id}/photos", "photos")
    grid = Counter(post["caption"] for post in found)
    mine = {caption for caption, (_, author) in history.posts.items() if author == person.id}
    perhaps = {caption for caption, author in history.maybe_posts.items() if author == person.id}
    where = f"node {node.number}, {person.name}"
    if lost := mine - set(grid):
        raise InvariantViolated(f"{where}: {len(lost)} acknowledged posts are lost: {sorted(lost)[:5]}")
    if strange := set(grid) - mine - perhaps:
        raise InvariantViolated(f"{where}: unknown posts: {sorted(strange)[:5]}")
    if twice := [caption for caption, times in grid.items() if times > 1]:
        raise InvariantViolated(f"{where}: posted twice: {twice[:5]}")
    if open_ := [
        (p["id"], p["upload_status"], p["failure"]) for p in found if p["upload_status"] != "complete"
    ]:
        raise InvariantViolated(f"{where}: {len(open_)} posts are not complete: {open_[:5]}")
    for url in {post["photo_url"] for post in found}:
        file = await _response(person, node, url)
        if blake3(file.content).hexdigest() not in url:
            raise InvariantViolated(f"{where}: {url} has status {file.status_code} and other bytes")


async def _edges(clients, person, node):
    following = [u["id"] for u in await _pages(person, node, f"/v1/users/{person.id}/following", "users")]
    wanted = sorted(
        a for (viewer, a), held in clients.history.follows.items() if held and viewer == person.id
    )
    if sorted(following) != wanted:
        raise InvariantViolated(
            f"node {node.number}: {person.name} follows {sorted(following)}, not {wanted}"
        )
    followers = [u["id"] for u in await _pages(person, node, f"/v1/users/{person.id}/followers", "users")]
    wanted = sorted(
        v for (v, author), held in clients.history.follows.items() if held and author == person.id
    )
    if sorted(followers) != wanted:
        raise InvariantViolated(f"node {node.number}: {sorted(followers)} follow {person.name}, not {wanted}")


async def _feed(clients, person, node):
    """Within FEED_TIMEOUT_S, the feed must contain all posts of the followed users, in order."""
    history = clients.history
    authors = {a for (viewer, a), held in history.follows.items() if held and viewer == person.id} | {
        person.id
    }
    wanted = {post for post, author in history.posts.values() if author in authors}
    deadline = trio.current_time() + FEED_TIMEOUT_S
    while True:
        feed = await _pages(person, node, "/v1/feed", "posts")
        missing = wanted - {post["id"] for post in feed}
        if not missing:
            break
        if trio.current_time() > deadline:
            impact_table = [await _as_its_author_sees_it(clients, post, node) for post in missing]
            raise InvariantViolated(
                f"node {node.number}: the feed of {person.name} lacks {len(missing)}: {impact_table}"
            )
        await trio.sleep(0.3)
    order = [post["published_at"] for post in feed]
    if order != sorted(order, reverse=True):
        raise InvariantViolated(f"node {node.number}: the feed of {person.name} is out of order")
    if strange := [post["id"] for post in feed if post["user"]["id"] not in authors]:
        raise InvariantViolated(f"node {node.number}: {person.name} follows no author of {strange[:5]}")


async def _as_its_author_sees_it(clients, post, node):
    """Return the status of the post and the reason of a failure, which only its author can see."""
    author = next(author for made, author in clients.history.posts.values() if made == post)
    person = next(one for one in clients.people if one.id == author)
    answer = await _response(person, node, f"/v1/posts/{post}")
    seen = answer.json()
    return {name: seen.get(name) for name in ("id", "upload_status", "failure", "created_at", "detail")}


async def _post(clients, post, node):
    reader, history = clients.people[0], clients.history
    likes = [user["id"] for user in await _pages(reader, node, f"/v1/posts/{post}/likes", "users")]
    wanted = sorted(user for (user, liked), held in history.likes.items() if held and liked == post)
    if sorted(likes) != wanted:
        raise InvariantViolated(f"node {node.number}: post {post} is liked by {sorted(likes)}, not {wanted}")
    comments = await _pages(reader, node, f"/v1/posts/{post}/comments", "comments")
    texts = Counter(one["text"] for one in comments)
    sure = {text for text, (_, on, _) in history.comments.items() if on == post}
    perhaps = {text for text, on in history.maybe_comments.items() if on == post}
    if lost := sure - set(texts):
        raise InvariantViolated(f"node {node.number}: comments on {post} are lost: {sorted(lost)}")
    if strange := set(texts) - sure - perhaps:
        raise InvariantViolated(f"node {node.number}: unknown comments on {post}: {sorted(strange)}")
    if twice := [text for text, times in texts.items() if times > 1]:
        raise InvariantViolated(f"node {node.number}: commented twice: {twice}")


async def digests_equal(nodes):
    answer = await trio.to_thread.run_sync(lambda: nodes[0].ask("POST", "/v1/admin/cluster/digest", json={}))
    if answer["different"] or answer["unheard"]:
        raise InvariantViolated(f"digests: {str(answer)[:2000]}")
    partitions = json.loads((nodes[0].data / "node.json").read_text())["partition_count"]
    if answer["compared"] < partitions or answer["replicas"] < len(nodes):
        raise InvariantViolated(f"digests of too few nodes: {str(answer)[:2000]}")
