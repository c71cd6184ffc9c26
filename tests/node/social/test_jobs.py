"""Media jobs: every state with every event, attempts and backoff, dead letters, and the posts that wait for
them."""

import pytest

from node.social import media_jobs as jobs
from node.social.media_jobs import (
    BACKOFF_MS,
    TRIES_MAX,
    ClaimJob,
    CompleteJob,
    DropFailed,
    FailJob,
    ReleaseClaim,
    RetryFailed,
)
from tests.node.social.social_fixture import refused


@pytest.fixture
def ann(network):
    return network.sign_up("ann")


def state_of(network, owner, media_id):
    job = network.job(media_id)
    if job is None:
        if jobs.failed_job(network.rows, media_id >> 10 & 0x1FFF, media_id):
            return "dead"
        return network.medium(owner, media_id).state
    if not job.worker:
        return "waiting" if job.due_ms <= network.now else "backoff"
    last = "_last" if job.attempt - job.free == TRIES_MAX else ""
    return ("claimed" if job.until_ms > network.now else "ran_out") + last


def bring_to(network, owner, state):
    """Create a photo whose medium has a job in this state, and return the medium."""
    media_id = network.photo(owner).media[0]
    last = state.endswith("_last") or state == "dead"
    for _ in range(TRIES_MAX - 1 if last else 0):
        network.advance_to_due(media_id)
        network.claim(media_id)
        network.fail(media_id)
    if state != "waiting":
        network.advance_to_due(media_id)
        network.claim(media_id)
    if state.startswith("ran_out"):
        network.now = network.job(media_id).until_ms
    elif state in ("backoff", "dead"):
        network.fail(media_id)
    elif state == "failed":
        network.fail(media_id, permanent=True)
    elif state == "ready":
        network.finish(media_id)
    assert state_of(network, owner, media_id) == state
    return media_id


def commands_for(network, owner, media_id):
    job = network.job(media_id)
    attempt = job.attempt if job else 1
    variants = network.variants(media_id, owner, network.medium(owner, media_id).original)
    until = network.now + 60_000
    return {
        "claim": ClaimJob(media_id, attempt + 1, "w2", until),
        "claim_stale": ClaimJob(media_id, attempt, "w2", until),
        "done": CompleteJob(media_id, attempt, 4, 3, "L", variants),
        "done_stale": CompleteJob(media_id, attempt + 1, 4, 3, "L", variants),
        "failed": FailJob(media_id, attempt, "broke", False),
        "permanent": FailJob(media_id, attempt, "not a picture", True),
        "fail_stale": FailJob(media_id, attempt + 1, "broke", True),
        "release": ReleaseClaim(media_id, attempt),
        "retry": RetryFailed(media_id),
        "drop": DropFailed(media_id),
    }


STATES = (
    "waiting",
    "backoff",
    "claimed",
    "ran_out",
    "claimed_last",
    "ran_out_last",
    "dead",
    "ready",
    "failed",
)
S, C, N = "stale_attempt", "conflict", "not_found"
# Event → the next state for each state in STATES, or the code of the refusal.
TABLE = {
    "claim": ("claimed", C, C, "claimed", C, "dead", N, N, N),
    "claim_stale": (S, S, S, S, S, S, N, N, N),
    "done": (S, S, "ready", "ready", "ready", "ready", N, N, N),
    "done_stale": (S, S, S, S, S, S, N, N, N),
    "failed": (S, S, "backoff", "backoff", "dead", "dead", N, N, N),
    "permanent": (S, S, "failed", "failed", "failed", "failed", N, N, N),
    "fail_stale": (S, S, S, S, S, S, N, N, N),
    "release": (S, S, "waiting", "waiting", "waiting", "waiting", N, N, N),
    "retry": (N, N, N, N, N, N, "waiting", N, N),
    "drop": (N, N, N, N, N, N, "failed", N, N),
}


@pytest.mark.parametrize("event", TABLE)
@pytest.mark.parametrize("state", STATES)
def test_every_state_with_every_event(network, ann, state, event):
    media_id = bring_to(network, ann, state)
    command = commands_for(network, ann, media_id)[event]
    if state in ("claimed", "claimed_last"):  # the table describes events before the claim expires
        assert network.job(media_id).until_ms > network.now
    if state == "backoff":
        assert network.job(media_id).due_ms > network.now
    want = TABLE[event][STATES.index(state)]
    if want in (S, C, N):
        before = network.everything()
        refused(want, network.run, media_id, command)
        assert network.everything() == before
    else:
        network.run(media_id, command)
        assert state_of(network, ann, media_id) == want
    network.settle()
    network.check()


def test_commands_for_an_unknown_job_are_refused(network, ann):
    for command in (
        ClaimJob(ann, 1, "w", network.now),
        CompleteJob(ann, 1, 1, 1, "", ()),
        FailJob(ann, 1, "", False),
        ReleaseClaim(ann, 1),
        RetryFailed(ann),
        DropFailed(ann),
    ):
        refused("not_found", network.run, ann, command)


def test_the_backoff_doubles_with_each_attempt(network, ann):
    media_id = network.photo(ann).media[0]
    for number in range(TRIES_MAX - 1):
        network.advance_to_due(media_id)
        network.claim(media_id)
        network.fail(media_id)
        assert network.job(media_id).due_ms == network.now + (BACKOFF_MS << number)
        assert network.job(media_id).reason == "it broke"
        home = media_id >> 10 & 0x1FFF
        assert jobs.jobs_due(network.rows, home, network.now, 10) == []
        assert jobs.next_due_ms(network.rows, home) == network.job(media_id).due_ms
        due = jobs.jobs_due(network.rows, home, network.job(media_id).due_ms, 10)
        assert [found.media for found in due] == [media_id]


def test_due_jobs_are_returned_in_order_and_limited(network, ann):
    made = [network.photo(ann).media[0] for _ in range(5)]
    home = ann >> 10 & 0x1FFF
    assert [found.media for found in jobs.jobs_due(network.rows, home, network.now, 3)] == made[:3]
    network.claim(made[0])
    assert [found.media for found in jobs.jobs_due(network.rows, home, network.now, 9)] == made[1:]
    late = jobs.jobs_due(network.rows, home, network.now + 61_000, 9)
    assert [found.media for found in late] == [*made[1:], made[0]]


def test_a_claim_returns_the_blob_to_fetch(network, ann):
    made = network.photo(ann)
    claimed = network.claim(made.media[0])
    medium = network.medium(ann, made.media[0])
    assert claimed == jobs.Claimed(ann, medium.original, 1000, "image/jpeg")


def test_a_released_claim_does_not_count_as_an_attempt(network, ann):
    media_id = network.photo(ann).media[0]
    for _ in range(TRIES_MAX + 2):
        network.claim(media_id)
        network.run(media_id, ReleaseClaim(media_id, network.job(media_id).attempt))
    for _ in range(TRIES_MAX - 1):
        network.advance_to_due(media_id)
        network.claim(media_id)
        network.fail(media_id)
    assert state_of(network, ann, media_id) == "backoff"
    network.advance_to_due(media_id)
    network.claim(media_id)
    network.fail(media_id)
    assert state_of(network, ann, media_id) == "dead"


def test_a_dead_letter_fails_the_post_until_it_is_retried(network, ann):
    made = network.photo(ann)
    media_id = made.media[0]
    network.fail_all_attempts(media_id)
    post = network.row(made.post)
    assert (post.status, post.failure) == ("failed", f"medium {media_id}: it broke")
    home = ann >> 10 & 0x1FFF
    [(listed, letter)] = jobs.failed_jobs(network.rows, home, 0, 10)
    assert (listed, letter.owner, letter.attempts, letter.reason) == (media_id, ann, TRIES_MAX, "it broke")
    assert jobs.failed_jobs(network.rows, home, media_id, 10) == []
    network.run(media_id, RetryFailed(media_id))
    assert (network.row(made.post).status, network.row(made.post).failure) == ("processing", "")
    stale = CompleteJob(media_id, TRIES_MAX, 1, 1, "", network.variants(media_id, ann, b"x"))
    refused("stale_attempt", network.run, media_id, stale)  # from a worker that began before the retry
    network.make_ready(media_id)
    assert network.row(made.post).status == "complete"
    assert jobs.failed_jobs(network.rows, home, 0, 10) == []
    network.settle()
    network.check()


def test_an_invalid_picture_fails_at_once_without_a_dead_letter(network, ann):
    made = network.photo(ann)
    network.claim(made.media[0])
    network.fail(made.media[0], permanent=True, reason="not a picture")
    assert network.row(made.post).failure == f"medium {made.media[0]}: not a picture"
    assert jobs.failed_jobs(network.rows, ann >> 10 & 0x1FFF, 0, 10) == []


def test_a_job_is_done_only_with_all_variants(network, ann):
    media_id = network.photo(ann).media[0]
    network.claim(media_id)
    refused("invalid_field", network.run, media_id, CompleteJob(media_id, 1, 1, 1, "", ()))


@pytest.mark.parametrize("permanent", [False, True])
def test_a_long_reason_is_shortened(network, ann, permanent):
    made = network.photo(ann)
    for _ in range(1 if permanent else TRIES_MAX):
        network.advance_to_due(made.media[0])
        network.claim(made.media[0])
        network.fail(made.media[0], permanent, reason="x" * 9999)
    assert network.medium(ann, made.media[0]).failure == "x" * jobs.REASON_MAX
