"""What a node does with a CA's `Retry-After`, its advice, its wish for a binding, and pending errors."""

from datetime import UTC, datetime, timedelta
from email.utils import format_datetime

import pytest
import trio
from msgspec.structs import replace
from werkzeug.wrappers import Response

from node.features.certificates import authority, keeper
from node.features.certificates.authority import Order, OrderFailed, advice, new_key
from node.features.certificates.schedule import Advice, Validity, advice_delay_s, advice_retry_s
from tests.node.features.cdn.test_cdn import findings, until
from tests.node.features.certificates.scripted_ca import FIRST_ID, answer, fault, scripted_ca
from tests.node.node_fixture import running

HOUR_S = 3600
PAST = {"start": "2000-01-01T00:00:00Z", "end": "2000-01-02T01:00:00.123456789+01:00"}


@pytest.fixture
def ca(request, tmp_path):
    with scripted_ca(tmp_path if request.node.get_closest_marker("slow") else None) as ca:
        yield ca


@pytest.fixture
def sleeps(monkeypatch):
    """The pauses of an order, which pass at once."""
    sleeps = []
    monkeypatch.setattr(authority, "sleep", sleeps.append)
    monkeypatch.setattr(authority, "monotonic", lambda: sum(sleeps))
    return sleeps


def test_each_step_waits_as_long_as_the_ca_says(ca, sleeps):
    ca.script["newOrder"] = [answer(fault("rateLimited"), 429, wait=2)]
    ca.script["challenge"] = [answer({}, wait=3)]
    ca.script["authorization"] = [None, ca.pending(wait=20)]
    ca.script["finalize"] = [answer({"status": "processing"}, wait=600)]
    assert Order(ca.settings, new_key()).finish().startswith(ca.pem)
    assert sleeps == [2, 3, 20, 600]


@pytest.mark.parametrize("resource", ["directory", "newNonce", "newAccount", "newOrder", "finalize"])
def test_a_long_pause_ends_the_order(ca, sleeps, resource):
    in_an_hour = format_datetime(datetime.now(UTC) + timedelta(hours=1), usegmt=True)
    ca.script[resource] = [
        answer(fault("rateLimited"), 429, wait=HOUR_S)
        if resource == "newOrder"
        else Response("Maintenance", 503, {"Retry-After": in_an_hour})
    ]
    with pytest.raises(OrderFailed) as failure:
        Order(ca.settings, new_key()).finish()
    assert failure.value.wait_s == pytest.approx(HOUR_S, abs=30) and not sleeps


def test_a_ca_that_wants_the_binding_in_every_request(ca, tmp_path):
    ca.wants_binding, key = True, new_key()
    with pytest.raises(OrderFailed, match=r"set acme\.eab_key_id"):
        Order(ca.settings, key)
    (tmp_path / "binding").write_text("c2VjcmV0")
    settings = replace(ca.settings, eab_key_id="club", eab_key_file=str(tmp_path / "binding"))
    for _ in ("new account", "known account"):
        assert Order(settings, key).finish().startswith(ca.pem)
    ca.wants_binding = False
    (tmp_path / "binding").unlink()  # Other CAs need it only once.
    assert Order(settings, key).challenge


def test_the_error_of_a_pending_challenge_is_the_reason_unless_it_passes(ca, sleeps):
    ca.script["authorization"] = [None, *(ca.pending(wait=10, error=fault("connection")) for _ in range(6))]
    with pytest.raises(OrderFailed, match="open the port"):
        Order(ca.settings, new_key()).finish()
    assert sum(sleeps) == 30 and len(ca.requests["challenge"]) == 4
    ca.script["authorization"] = [ca.pending()]
    ca.script["challenge"] = [answer({"status": "processing", "error": fault("dns")}, wait=2 * HOUR_S)]
    with pytest.raises(OrderFailed, match="the DNS has no address"):
        Order(ca.settings, new_key()).finish()
    ca.script["authorization"] = [ca.pending(), ca.pending(status="processing", error=fault("connection"))]
    order = Order(ca.settings, new_key())
    assert order.finish().startswith(ca.pem) and not order.trouble


def test_an_order_names_the_certificate_that_it_replaces_if_the_ca_takes_that(ca):
    key = new_key()
    pem = Order(ca.settings, key).finish()
    ca.script["newOrder"] = [answer(fault("alreadyReplaced"), 409)]
    Order(ca.settings, key, pem)
    ca.gives_advice = False
    Order(ca.settings, key, pem)
    assert [order.get("replaces") for order in ca.requests["newOrder"]] == [None, FIRST_ID, None, None]
    assert advice(ca.settings, pem) == (None, None)


def test_advice_and_its_errors(ca):
    pem = Order(ca.settings, new_key()).finish()
    ca.script["renewalInfo"] = [answer({"suggestedWindow": PAST, "explanationURL": "a\nb"}, wait="soon")]
    given, wait_s = advice(ca.settings, pem)
    assert (given.window.from_s, given.explanation_url, wait_s) == (946684800, "", None)
    assert ca.requests["renewalInfo"] == [FIRST_ID]
    for response, is_temporary in (
        (answer({"suggestedWindow": PAST | {"end": PAST["start"]}}), False),
        (answer({"suggestedWindow": {}}), False),
        (answer(fault("malformed"), 404), False),
        (Response("Bad gateway", 502), True),
    ):
        ca.script["renewalInfo"] = [response]
        with pytest.raises(OrderFailed) as failure:
            advice(ca.settings, pem)
        assert failure.value.is_temporary == is_temporary


def test_the_times_of_advice():
    assert [advice_delay_s(wait_s) for wait_s in (0, 900, 10**9, None)] == [60, 900, 24 * HOUR_S, 6 * HOUR_S]
    retries = [advice_retry_s(failures, is_temporary=True, wait_s=7) for failures in (0, 1, 5, 6, 10_000)]
    assert retries == [7, 10, 160, 6 * HOUR_S, 6 * HOUR_S]
    assert advice_retry_s(0, is_temporary=False, wait_s=0) == 6 * HOUR_S
    times = {int(Advice(str(number), Validity(10, 20), "").renewal_s) for number in range(100)}
    assert times == set(range(10, 20))


async def certificate_when(node, words):
    with trio.fail_after(20):
        while words not in (finding := (await findings(node))["certificate"])["found"]:
            await trio.sleep(0.02)
    return finding


@pytest.mark.slow
async def test_neither_a_restart_nor_an_admin_shortens_the_pause_of_the_ca(ca, tmp_path, monkeypatch):
    ca.script["newOrder"] = [answer(fault("rateLimited"), 429, wait=HOUR_S)]
    async with running(tmp_path / "node", *ca.flags) as node:
        assert "wait until then" in (await certificate_when(node, "no order before"))["advice"]
    clock, readings, later_s = keeper._now_s, [], HOUR_S - 60
    monkeypatch.setattr(keeper, "_now_s", lambda: readings.append(None) or clock() + later_s)
    monkeypatch.setattr(keeper, "IDLE_S_MAX", 0.01)
    async with running(tmp_path / "node", *ca.flags) as node:
        assert (await node.admin.post("/v1/admin/certificate/renew")).status_code == 202
        readings.clear()
        await until(lambda: len(readings) > 10)
        assert len(ca.requests["newOrder"]) == 1
        later_s = HOUR_S + 1
        await certificate_when(node, "valid for")


@pytest.mark.slow
async def test_a_node_shows_a_pending_error_at_once_and_follows_the_advice(ca, tmp_path, monkeypatch):
    monkeypatch.setattr(authority, "POLL_S", 0.02)
    monkeypatch.setattr("node.features.certificates.schedule.FIRST_DELAY_S", 0.01)
    ca.script["authorization"] = [None, *(ca.pending(error=fault("connection")) for _ in range(1000))]
    future = {"start": "2200-01-01T00:00:00Z", "end": "2200-01-02T00:00:00Z"}
    ca.script["renewalInfo"] = [
        Response("Bad gateway", 502),
        answer({"suggestedWindow": PAST}, wait=60),
        answer({"suggestedWindow": future, "explanationURL": "https://ca.test/why"}, wait=60),
    ]
    async with running(tmp_path / "node", *ca.flags) as node:
        await certificate_when(node, "open the port")
        ca.script["authorization"] = []
        assert (await certificate_when(node, "https://ca.test/why"))["ok"]
    assert [order.get("replaces") for order in ca.requests["newOrder"]] == [None, FIRST_ID]
    assert [name == FIRST_ID for name in ca.requests["renewalInfo"]] == [True, True, False]
