"""The client against moto and Garage."""

from types import SimpleNamespace

import pytest
from werkzeug.wrappers import Response

from node.buckets import retries
from node.buckets.client import Bucket, split_url
from node.buckets.errors import BucketError
from node.buckets.signature import AccessKey, read_key
from node.runtime.settings import SettingsError
from tests.buckets import error, needs_garage, running_garage, running_moto
from tests.node.features.federation.peers import reserved_port


@pytest.fixture(scope="module")
def moto(tmp_path_factory):
    with running_moto(tmp_path_factory.mktemp("moto")) as store:
        yield store


def use(store):
    bucket = store.bucket("/my club")
    for name in ("a/1", "a/2 +ü", "b"):
        bucket.put(name, name.encode() * 1000)
    bucket.delete("a/1")
    bucket.delete("a/1")
    assert [(listed.name, listed.size) for listed in bucket.list("a/")] == [("a/2 +ü", 7000)]
    assert [listed.name for listed in store.bucket().list("my club/b")] == ["my club/b"]
    assert bucket.get("b", 1000) == b"b" * 1000
    with pytest.raises(BucketError, match="missing"):
        bucket.get("a/1", 1000)


def test_objects_are_stored_listed_and_deleted(moto):
    use(moto)


@pytest.mark.proof
@needs_garage
def test_garage_accepts_the_signatures_and_refuses_wrong_ones(tmp_path):
    with running_garage(tmp_path) as store:
        use(store)
        for region, key in (
            ("garage", AccessKey(store.key[0], "wrong")),
            ("elsewhere", AccessKey(*store.key)),
        ):
            with pytest.raises(BucketError) as caught:
                Bucket(store.url, region, key).put("a", b"a")
            assert caught.value.cause == "refused"


@pytest.mark.parametrize(
    ("response", "cause", "requests"),
    [
        (error(503, "SlowDown"), "busy", retries.ATTEMPTS),
        (error(200, "InternalError"), "busy", retries.ATTEMPTS),
        (error(403, "InvalidAccessKeyId", "KEY is unknown"), "refused", 1),
        (error(403, "AccessDenied", "Bucket size quota is reached"), "full", 1),
        (Response(status=307, headers={"Location": "http://127.0.0.1:1/"}), "other", 1),
        (Response(bytes(1 << 17)), "damaged", 1),
    ],
)
def test_failures_name_the_bucket_and_the_cause_but_no_key(moto, monkeypatch, response, cause, requests):
    monkeypatch.setattr(retries, "FIRST_DELAY_S", 0)
    response.data = response.data.replace(b"KEY", moto.key[0].encode())
    monkeypatch.setattr(moto, "fault", lambda _: response)
    bucket = moto.bucket()
    with pytest.raises(BucketError, match=moto.url) as caught:
        bucket.get("a", 10)
    assert (caught.value.cause, bucket.requests["GET"]) == (cause, requests)
    assert moto.key[0] not in str(caught.value)


@pytest.mark.parametrize(
    ("url", "path", "prefix"),
    [
        ("https://club.s3.eu-central-1.amazonaws.com", "", ""),
        ("https://club.s3.amazonaws.com/site/a", "", "site/a/"),
        ("https://club.fsn1.your-objectstorage.com/site", "", "site/"),
        ("https://s3.eu-central-1.amazonaws.com/club/site", "/club", "site/"),
        ("https://0123.r2.cloudflarestorage.com/club", "/club", ""),
    ],
)
def test_the_bucket_is_named_in_the_host_or_the_path(url, path, prefix):
    assert split_url(url)[1:] == (path, prefix)


def test_the_bucket_tells_where_its_name_is(moto, monkeypatch):
    """The host `minio.s3.club.test` looks as if it began with a bucket's name."""
    monkeypatch.setattr("node.buckets.client._ENDPOINT_LABELS", ("0",))  # as 127.0.0.1 does now
    assert split_url(moto.url + "/site")[1] == ""
    assert moto.bucket("/site").document({"versioning": ""}, "VersioningConfiguration") is not None
    use(moto)


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now=1000.0)
    clock.monotonic, clock.sleep = lambda: clock.now, lambda s: setattr(clock, "now", clock.now + s + 1e-6)
    monkeypatch.setattr(retries, "time", clock)
    return clock


def throttle(monkeypatch, moto, clock, seconds, **headers):
    """Return the times of the requests that are refused in the next seconds."""
    until, times = clock.now + seconds, []

    def fault(_):
        if clock.now < until:
            times.append(clock.now)
            return Response("<Error><Code>SlowDown</Code></Error>", 503, headers)
        return None

    monkeypatch.setattr(moto, "fault", fault)
    return times


def test_a_long_operation_waits_for_minutes_but_not_for_a_wrong_address(moto, monkeypatch, clock):
    bucket = Bucket(moto.url, moto.region, read_key(moto.key_file), retries.Retries(lambda: False))
    refused = throttle(monkeypatch, moto, clock, 200)
    bucket.put("waited", b"x")
    assert 20 < len(refused) < 60
    refused = throttle(monkeypatch, moto, clock, 100, **{"Retry-After": "70"})
    assert bucket.get("waited", 1) == b"x" and len(refused) == 2 and refused[1] >= refused[0] + 70
    refused = throttle(monkeypatch, moto, clock, 10_000, **{"Retry-After": "250"})
    with pytest.raises(BucketError, match="limits the rate"):
        bucket.delete("waited")
    assert len(refused) == 3
    with reserved_port() as unused:
        url = f"http://127.0.0.1:{unused.getsockname()[1]}/b"
        wrong = Bucket(url, "", read_key(moto.key_file), retries.Retries(lambda: False))
        with pytest.raises(BucketError, match="cannot be reached"):
            wrong.delete("a")
    assert wrong.requests["DELETE"] == retries.ATTEMPTS


def test_a_user_s_request_fails_at_once_rather_than_disobey_retry_after(moto, monkeypatch, clock):
    bucket, refused = moto.bucket(), throttle(monkeypatch, moto, clock, 30, **{"Retry-After": "30"})
    for _ in range(2):
        with pytest.raises(BucketError, match="limits the rate"):
            bucket.put("hasty", b"x")
    assert len(refused) == 1 and clock.now < refused[0] + 1
    clock.now += 30
    bucket.put("hasty", b"x")


def test_a_key_is_read_as_people_save_it_and_never_quoted(tmp_path):
    (tmp_path / "key").write_text(" id \r\n\r\nsecret\r\n", encoding="utf-16")
    assert read_key(tmp_path / "key") == AccessKey("id", "secret")
    with pytest.raises(SettingsError) as caught:
        split_url("https://id:hunter2@s3.example.org/club")
    assert "hunter2" not in str(caught.value)
