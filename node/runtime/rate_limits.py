"""Rate limits, limits on connections, and the client's address behind a proxy.

Rate limits use the generic cell rate algorithm (ITU-T I.371). It stores one number per key, such as a user or
an address: the time at which the next request would be exactly on schedule. Requests may be ahead of schedule
by one window. This needs no timers, and no buckets to refill. `now` is in seconds on a monotonic clock.
"""

from collections.abc import Iterable
from functools import lru_cache
from ipaddress import IPv6Address, ip_address, ip_network
from math import ceil

import msgspec

from node.runtime.problems import Problem
from node.runtime.settings import Limits as LimitSettings

FORWARDED_MAX = 32  # addresses of X-Forwarded-For that are read, from the right
ADDRESS_CACHE_ENTRIES = 4096  # parsed addresses; parsing one takes 3 µs

SIGN_UP_WIDE_FACTOR = 4  # times sign_up_count, per IPv6 /48, which may have 65,536 networks of /64
SIGN_IN_WIDE_FACTOR = 10  # times sign_in_count, per username and per address
MARKS_FACTOR = 10  # times writes_count: a panel of judges behind one address saves each mark at once
FAILED_UPLOADS_DIVISOR = 10  # of album_uploads_count: failed files cost workers and disk space, but no quota


class Verdict(msgspec.Struct, frozen=True):
    """The result of checking one request against one limit."""

    allowed: bool
    limit: int
    remaining: int
    reset_s: int  # until the full limit is available again
    retry_after_s: int  # 0 if allowed
    window_s: float

    def headers(self) -> dict[str, str]:
        """Return the headers of draft-ietf-httpapi-ratelimit-headers, and Retry-After for a rejected
        request."""
        headers = {
            "RateLimit-Limit": str(self.limit),
            "RateLimit-Remaining": str(self.remaining),
            "RateLimit-Reset": str(self.reset_s),
            "RateLimit-Policy": f"{self.limit};w={ceil(self.window_s)}",
        }
        if not self.allowed:
            headers["Retry-After"] = str(self.retry_after_s)
        return headers


class Limit:
    """Allows `count` requests in `window_s` seconds for each key, and stores at most `entries_max` keys.

    If there are more, the least recently used key is deleted. Its next request is then allowed.
    """

    def __init__(self, count: int, window_s: float, entries_max: int) -> None:
        self.count = count
        self.window_s = window_s
        self._spacing = window_s / count
        self._entries_max = entries_max
        self._due: dict[str, float] = {}  # key → when its next request is on schedule; in order of last use

    def __len__(self) -> int:
        return len(self._due)

    def peek(self, key: str, now: float) -> Verdict:
        """Return the verdict on the next request of `key`, without counting one."""
        return self._verdict(self._due_time(self._stored(key, now), now), now)

    def _stored(self, key: str, now: float) -> float:
        """Return when the next request of `key` is on schedule."""
        return self._due.get(key, now)

    def allows(self, key: str, now: float) -> bool:
        """Return whether `peek` would allow it."""
        due = self._due_time(self._stored(key, now), now)
        return (self.window_s - (due - now)) / self._spacing + 1e-9 >= 1

    def take(self, key: str, now: float) -> Verdict:
        """Count one request of `key`, unless it exceeds the limit."""
        due = self._due_time(self._due.pop(key, now), now)
        if due + self._spacing - now > self.window_s * (1 + 1e-9):
            self._due[key] = due
            return self._verdict(due, now, allowed=False)
        self._due[key] = due + self._spacing
        if len(self._due) > self._entries_max:
            del self._due[next(iter(self._due))]
        return self._verdict(due + self._spacing, now, allowed=True)

    def forgive(self, key: str) -> None:
        """Take back one request of `key`."""
        due = self._due.get(key)
        if due is not None:
            self._due[key] = due - self._spacing

    def _due_time(self, due: float, now: float) -> float:
        """Return the time from which the next request is counted. If `due` is more than a window ahead, the
        clock was set back, and the stored time is ignored."""
        return now if due > now + self.window_s + self._spacing else max(due, now)

    def _verdict(self, due: float, now: float, allowed: bool | None = None) -> Verdict:
        room = int((self.window_s - (due - now)) / self._spacing + 1e-9)
        if allowed is None:
            allowed = room > 0
        wait = 0 if allowed else max(1, ceil(due + self._spacing - now - self.window_s))
        return Verdict(allowed, self.count, max(0, room), ceil(due - now), wait, self.window_s)


class Limits:
    """The limits of the settings by name. Those of sign_up and sign_in also exist as _wide."""

    def __init__(self, settings: LimitSettings) -> None:
        self._limits = {
            name: Limit(
                getattr(settings, name + "_count"),
                getattr(settings, name + "_window_s"),
                settings.entries_max,
            )
            for name in (
                *("sign_up", "sign_in", "writes", "uploads", "imports", "reads"),
                *("topic_writes", "topic_reads", "album_uploads", "picture_searches"),
            )
        }
        # Limits guesses of one account's password from many addresses, and of many accounts' passwords from
        # one address. It is higher than `sign_in`, because all users of a school may share an address, and so
        # that a few wrong passwords do not lock out an account's owner.
        self._limits["sign_in_wide"] = Limit(
            settings.sign_in_count * SIGN_IN_WIDE_FACTOR, settings.sign_in_window_s, settings.entries_max
        )

        self._limits["sign_up_wide"] = Limit(
            settings.sign_up_count * SIGN_UP_WIDE_FACTOR, settings.sign_up_window_s, settings.entries_max
        )
        self._limits["marks"] = Limit(
            settings.writes_count * MARKS_FACTOR, settings.writes_window_s, settings.entries_max
        )
        self._limits["failed_album_uploads"] = Limit(
            ceil(settings.album_uploads_count / FAILED_UPLOADS_DIVISOR),
            settings.album_uploads_window_s,
            settings.entries_max,
        )

    def count(self, name: str, key: str, now: float) -> Verdict:
        """Count one request of one key, unless it exceeds the limit. Does not raise if it does."""
        return self._limits[name].take(key, now)

    def share(self, name: str, limit: Limit) -> None:
        """Use another limit for this name, which several processes share."""
        self._limits[name] = limit

    def forgive(self, name: str, keys: Iterable[str]) -> None:
        """Take back what `take` counted, because another process will count the request."""
        for key in keys:
            self._limits[name].forgive(key)

    def take(self, name: str, keys: Iterable[str], now: float) -> Verdict:
        """Count one request for all keys (a user, an address). Returns the verdict with the fewest remaining
        requests.

        If the limit of one key is exceeded, the request is counted for none. Raises Problem rate_limited.
        """
        keys = list(keys)
        limit = self._limits[name]
        if len(keys) == 1:
            verdict = limit.take(keys[0], now)
            if not verdict.allowed:
                raise refused(name, verdict)
            return verdict
        self.check(name, keys, now)
        return min((limit.take(key, now) for key in keys), key=lambda verdict: verdict.remaining)

    def check(self, name: str, keys: Iterable[str], now: float) -> None:
        """Raise Problem rate_limited if `take` would, without counting a request."""
        limit = self._limits[name]
        exceeded = [limit.peek(key, now) for key in keys if not limit.allows(key, now)]
        if exceeded:
            raise refused(name, max(exceeded, key=lambda verdict: verdict.retry_after_s))


def refused(name: str, verdict: Verdict) -> Problem:
    """Return the problem of a request that exceeds the limit `name`."""
    return Problem(
        "rate_limited",
        f"at most {verdict.limit} {name.replace('_', '-')} requests in {verdict.window_s:g} s; "
        f"try again in {verdict.retry_after_s} s",
        verdict.headers(),
    )


@lru_cache(ADDRESS_CACHE_ENTRIES)
def address_key(address: str) -> str:
    """The rate limit key of a client's address. For IPv6 it is the /64 network, because a single subscriber
    can use all of its addresses."""
    try:
        parsed = ip_address(address.partition("%")[0])
    except ValueError:
        return "address:unknown"
    if isinstance(parsed, IPv6Address):
        if parsed.ipv4_mapped is not None:
            return f"address:{parsed.ipv4_mapped}"
        return f"address:{ip_network((parsed, 64), strict=False)}"
    return f"address:{parsed}"


def site_key(key: str) -> str | None:
    """Return the key of the IPv6 /48 network that contains the /64 network of `address_key`; None for
    IPv4."""
    try:
        network = ip_network(key.removeprefix("address:"))
    except ValueError:
        return None
    return f"site:{network.supernet(new_prefix=48)}" if network.version == 6 else None


class ConnectionLimiter:
    """Allows at most `most_each` connections per address, so that one client cannot use up all connections.

    Trusted proxies have no limit, because they connect for many clients. Memory use is bounded by the number
    of open connections.
    """

    def __init__(self, most_each: int, proxies: Proxies) -> None:
        self._most_each = most_each
        self._proxies = proxies
        self._held: dict[str, int] = {}

    def __len__(self) -> int:
        return len(self._held)

    def enter(self, peer: str) -> bool:
        """Count a connection. Returns False if it must be rejected; otherwise, call `leave` when it ends."""
        key = address_key(peer)
        held = self._held.get(key, 0)
        if held >= self._most_each and not self._proxies.trusts(peer):
            return False
        self._held[key] = held + 1
        return True

    def leave(self, peer: str) -> None:
        key = address_key(peer)
        self._held[key] -= 1
        if not self._held[key]:
            del self._held[key]


class Proxies:
    """The trusted reverse proxies (`http.trusted_proxies`), whose X-Forwarded-* headers are used."""

    def __init__(self, trusted: Iterable[str]) -> None:
        self._networks = [ip_network(network, strict=False) for network in trusted]
        self.unlisted = ""  # the last address that is not trusted and sent X-Forwarded-For

    def client(self, peer: str, forwarded_for: str) -> str:
        """Return the client's address. X-Forwarded-For is read from the right, as long as the address before
        it is a trusted proxy.

        Entries further left may be forged. An entry that is not an address also ends the search.
        """
        client = peer
        if not forwarded_for:
            return client
        if not self.trusts(peer):
            self.unlisted = peer
            return client
        for entry in reversed(forwarded_for.split(",")[-FORWARDED_MAX:]):
            if not self.trusts(client):
                break
            address = _without_port(entry.strip())
            try:
                ip_address(address)
            except ValueError:
                break
            client = address
        return client

    def over_tls(self, peer: str, forwarded_proto: str) -> bool:
        """Return whether the client uses TLS, according to the first entry of X-Forwarded-Proto of a trusted
        proxy."""
        return forwarded_proto.partition(",")[0].strip().lower() == "https" and self.trusts(peer)

    def trusts(self, address: str) -> bool:
        """Return whether this is the address of a trusted proxy."""
        try:
            parsed = ip_address(address)
        except ValueError:
            return False
        if isinstance(parsed, IPv6Address) and parsed.ipv4_mapped is not None:
            parsed = parsed.ipv4_mapped
        return any(parsed in network for network in self._networks)


def _without_port(entry: str) -> str:
    """Remove the port from `1.2.3.4:567` or `[::1]:567`, which some proxies send."""
    if entry.startswith("["):
        return entry[1:].partition("]")[0]
    if entry.count(":") == 1:
        return entry.partition(":")[0]
    return entry
