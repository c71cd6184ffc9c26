"""Lists servers and changes their rules. The actions raise Problem and Refused."""

from collections.abc import Mapping, Sequence
from typing import Final, Protocol

from cluster.clock import now_ms
from node.features.federation import policy
from node.features.federation.addresses import host_of
from node.features.federation.admin.rule_lists import COMMENT_MAX, Unreadable, domain_of, read_list
from node.features.federation.admin.views import Remark, RulesImported, RuleView, Servers, ServerView
from node.features.federation.contacts import Contacts
from node.features.federation.delivery.reads import deliveries_by_host
from node.features.federation.remote_text import plain
from node.features.federation.rows import REMOTE_ACCOUNTS, SERVER_RULES, ServerRule
from node.features.federation.upkeep import Upkeep, pages
from node.features.federation.upkeep_commands import RULES_AT_ONCE_MAX, SetServerRules
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.keys import SITE_PARTITION, CountsKey
from node.social.people import rfc3339
from node.social.records import COUNTS

RULES_MAX: Final = 30_000  # the longest shared block lists have some thousands
SERVERS_SHOWN_MAX: Final = 500
SKIPPED_SHOWN_MAX: Final = 50


class Federation(Protocol):
    """What these actions need of the service."""

    node: Node
    upkeep: Upkeep
    contacts: Contacts


def checked_domain(text: str) -> str:
    try:
        return domain_of(text)
    except ValueError as error:
        raise Problem("invalid_field", f"domain: {error}") from None


async def rules(node: Node) -> tuple[RuleView, ...]:
    await node.database.require_current(SITE_PARTITION)
    return tuple(
        [
            RuleView(key.domain, rule.level, rule.rejects_media, rule.rejects_reports, rule.comment)
            async for page in pages(node, SERVER_RULES, SITE_PARTITION)
            for key, rule in page
        ]
    )


async def set_rule(
    caller: Caller, federation: Federation, domain: str, level: str, *, rejects_media: bool = False,
    rejects_reports: bool = False, comment: str = "",
) -> bool:  # fmt: skip
    """An empty `level` removes the rule. Returns False if there was none to remove."""
    caller.require_admin()
    domain, comment = checked_domain(domain), plain(comment, COMMENT_MAX, lines=False)
    if not level and all(rule.domain != domain for rule in await rules(caller.node)):
        return False
    await _store(
        caller,
        federation,
        {domain: ServerRule(level, rejects_media, rejects_reports, comment) if level else None},
    )
    await caller.audit("set_server_rule", domain, level or "removed")
    return True


class ListRefused(Problem):
    def __init__(self, detail: str, remarks: Sequence[Remark]) -> None:
        super().__init__("invalid_field", detail)
        self.remarks = remarks


async def add_listed_rules(
    caller: Caller, federation: Federation, text: str, level: str
) -> tuple[int, list[Remark]]:
    """Return the number of rules, and what was skipped. Raises ListRefused."""
    try:
        new, skipped = read_list(text, level)
    except ValueError as error:
        remark = error.remark if isinstance(error, Unreadable) else Remark(str(error), "format")
        raise ListRefused(f"no rule was saved: {error}", [remark]) from None
    if not new:
        detail = "; ".join(["the list has no domain", *map(str, skipped[:3])])
        raise ListRefused(detail, skipped[:3] or [Remark(detail, "format")])
    await _store(caller, federation, new)
    await caller.audit("import_server_rules", f"{len(new)} domains")
    return len(new), skipped


async def import_rules(caller: Caller, federation: Federation, text: str, level: str) -> RulesImported:
    count, skipped = await add_listed_rules(caller, federation, text, level)
    more = [f"and {len(skipped) - SKIPPED_SHOWN_MAX} more"] if len(skipped) > SKIPPED_SHOWN_MAX else []
    return RulesImported(count, (*map(str, skipped[:SKIPPED_SHOWN_MAX]), *more))


async def _store(caller: Caller, federation: Federation, new: Mapping[str, ServerRule | None]) -> None:
    """Return when the stored accounts follow the rules."""
    caller.require_admin()
    node, changes = caller.node, tuple(new.items())
    if (
        len({rule.domain for rule in await rules(node)} | {domain for domain, rule in changes if rule})
        > RULES_MAX
    ):
        raise Problem(
            "conflict", f"a site has at most {RULES_MAX} rules; block whole domains, or use an allow list"
        )
    for start in range(0, len(changes), RULES_AT_ONCE_MAX):
        await caller.do(
            SITE_PARTITION, SetServerRules(changes[start : start + RULES_AT_ONCE_MAX]), retry=None
        )
    await federation.upkeep.set_standings(range(node.partitions))


async def servers(federation: Federation, domain: str = "") -> Servers:
    """Return the servers that the site knows; with a domain, only those that belong to it."""
    node, by_host = federation.node, dict[str, ServerView]()

    def view(host: str) -> ServerView:
        return by_host.setdefault(host, ServerView(host, ""))

    for partition in range(node.partitions):
        async for page in pages(node, REMOTE_ACCOUNTS, partition):
            with node.database.read() as rows:
                counts = COUNTS.get_many(rows, [CountsKey(key.user) for key, _ in page])
            for key, account in page:
                if numbers := counts.get(CountsKey(key.user)):
                    for server in map(view, {host_of(account.actor), account.handle.partition("@")[2]}):
                        server.accounts += 1
                        server.followers += numbers.following
                        server.followed += numbers.followers
    deliveries = await node.database.with_rows(
        lambda rows: deliveries_by_host(rows, node.partitions, now_ms())
    )
    for host, sent in deliveries.items():
        server = view(host)
        server.last_success_at, server.last_error_at = _time(sent.delivered_ms), _time(sent.failed_ms)
        server.last_error = sent.reason + ("; given up until it sends something" if sent.is_given_up else "")
        server.lag_s = sent.lag_ms / 1000
    for host, contact in federation.contacts.by_host.items():
        server = view(host)
        server.last_received_at, server.last_dropped_at = (
            _time(contact.received_ms),
            _time(contact.dropped_ms),
        )
        server.last_dropped = contact.dropped_reason
    matching = [server for host, server in by_host.items() if not domain or _belongs(host, domain)]
    matching.sort(key=lambda server: (-server.lag_s, -server.followers - server.followed, server.host))
    with node.database.read() as rows:
        for server in matching[:SERVERS_SHOWN_MAX]:
            server.level = policy.rule_for(rows, node.site.view(), f"https://{server.host}").level
    return Servers(tuple(matching[:SERVERS_SHOWN_MAX]), len(matching))


def _belongs(host: str, domain: str) -> bool:
    return host == domain or f".{host.partition(':')[0]}".endswith(f".{domain}")


def _time(at_ms: int) -> str | None:
    return rfc3339(at_ms) if at_ms else None
