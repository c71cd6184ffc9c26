"""The lease of an order, the times of renewals, and the settings."""

import re

import pytest

from cluster.partition.commands import Refused
from node.features.certificates import commands
from node.features.certificates.commands import CERTIFICATES, LEASE_MS, ROWS_MAX, EndOrder, HoldOrder
from node.features.certificates.schedule import Validity, renewal_s, retry_delay_s
from node.runtime.settings import SettingsError
from node.runtime.settings_sources import load
from storage.memory_rows import MemoryRows
from storage.rows import Overlay
from tests.test_layering import ROOT

NAME, DAY_S = bytes(16), 86400


class Rows(Overlay):
    partition, now = 0, 1_000_000

    def __init__(self):
        super().__init__(MemoryRows())

    def hold(self, node, attempts=0, name=NAME):
        commands.hold_order(self, HoldOrder(name, "a.test", node, attempts, f"key of {node}".encode()))

    def all(self):
        return [row for _, row in CERTIFICATES.scan(self, 0)]


def test_one_node_orders_until_its_lease_ends():
    rows = Rows()
    rows.hold("a")
    rows.now += LEASE_MS - 1
    with pytest.raises(Refused):
        rows.hold("b")
    rows.now += 1
    rows.hold("b")
    with pytest.raises(Refused):
        commands.end_order(rows, EndOrder(NAME, "a", trouble="too late"))
    assert [(row.orderer, row.account) for row in rows.all()] == [("b", b"key of a")]


def test_a_node_that_lags_does_not_order_again_and_a_failure_keeps_the_certificate():
    rows = Rows()
    rows.hold("a")
    commands.end_order(rows, EndOrder(NAME, "a", b"certificate"))
    with pytest.raises(Refused):
        rows.hold("b")
    rows.hold("b", attempts=1)
    commands.end_order(rows, EndOrder(NAME, "b", trouble="closed port", retry_after_ms=5))
    assert [(row.pem, row.failures, row.retry_ms) for row in rows.all()] == [
        (b"certificate", 1, rows.now + 5)
    ]


def test_the_longest_unused_domain_makes_room():
    rows = Rows()
    for number in range(ROWS_MAX + 1):
        rows.now += 1
        rows.hold(str(number), name=bytes([255 - number]) * 16)
    assert {row.orderer for row in rows.all()} == {str(number) for number in range(1, ROWS_MAX + 1)}


@pytest.mark.parametrize(
    ("advised", "day"), [(None, 30), (2 * DAY_S, 2), (40 * DAY_S, 40), (99 * DAY_S, 40.5)]
)
def test_renewal_follows_the_advice_or_two_thirds_of_the_lifetime(advised, day):
    assert renewal_s(Validity(0, 45 * DAY_S), advised) == pytest.approx(day * DAY_S)


def test_delays_double_but_leave_attempts_before_the_certificate_expires():
    delays = [retry_delay_s(failures, is_refused=True, left_s=0) for failures in (0, 1, 2, 10_000)]
    assert delays == [60, 120, 240, 6 * 3600]
    assert retry_delay_s(9, is_refused=True, left_s=400) == 100


@pytest.mark.parametrize("typed", ["xn--bcher-kva.test", " Bücher.TEST. ", "https://bücher.test/"])
def test_a_domain_decides_the_listener_and_the_public_url(typed):
    settings = load(flags=[f"acme.domain={typed}"], environment={})
    http = settings.http
    assert (settings.acme.domain, http.host, http.port) == ("xn--bcher-kva.test", "", 443)
    assert http.public_url == "https://xn--bcher-kva.test"
    other = load(flags=[f"acme.domain={typed}", "http.port=8443"], environment={})
    assert other.http.public_url == "https://xn--bcher-kva.test:8443"


@pytest.mark.parametrize(
    ("flags", "words"),
    [
        *(((f"acme.domain={name}",), "not one name") for name in ("*.a.test", "a.test:8", "10.0.0.1", "a b")),
        (("acme.domain=a.test", "http.tls_cert=c", "http.tls_key=k"), "choose one source"),
        (("acme.domain=a.test", "acme.eab_key_id=1"), "needs both"),
        (("acme.domain=a.test", "http.port=80"), "are both 80"),
        (("kafka.tls_cert=acme",), "acme.domain is not set"),
        (("mail.security=ssl",), "one of starttls, tls, none"),
        (("acme.agree_terms=perhaps",), "true or false"),
        (("acme.http_port=70000",), "a whole number, at least 0, at most 65535"),
    ],
)
def test_wrong_settings_say_what_is_allowed(flags, words):
    with pytest.raises(SettingsError, match=words):
        load(flags=flags, environment={})


def test_no_test_can_reach_a_real_ca():
    texts = {path: path.read_text() for path in (ROOT / "tests").rglob("*.py")}
    domain = re.compile(r'acme\.domain|--domain(?!", "none")')
    with_domain = {name: text for name, text in texts.items() if domain.search(text)}
    assert [name for name, text in with_domain.items() if not re.search("pebble|directory_url", text)] == []
