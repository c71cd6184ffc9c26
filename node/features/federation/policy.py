"""Decides which servers the site federates with, and which accounts and posts leave it."""

from typing import Final

from msgspec.structs import replace

from node.features.federation.actor_commands import is_suspended_by_server
from node.features.federation.addresses import Addresses, host_of
from node.features.federation.rows import SERVER_RULES, RemoteAccount, ServerRule, ServerRuleKey, local_actor
from node.features.posts.switch_rows import switches_of
from node.runtime.site_settings import ALLOW_LIST, MEMBERS, OFF, SiteView
from node.social.audiences import EVERYONE, FOLLOWERS, audience_of
from node.social.keys import SITE_PARTITION, UserKey
from node.social.post_states import is_for_readers
from node.social.records import USERS, Post, User
from node.social.visibility import (
    has_chosen_federation,
    is_closed,
    is_kept_for_members,
    is_remote,
    stays_here,
    story_of,
)
from storage.rows import Reader

ALLOW: Final = "allow"
LIMIT: Final = "limit"
BLOCK: Final = "block"
NO_LEVEL: Final = "none"
LABELS_MAX: Final = 8  # of a domain that has a rule
_BLOCKED: Final = ServerRule(BLOCK)
_ALLOWED: Final = ServerRule(ALLOW)
_STANDINGS: Final = {LIMIT: "limited", BLOCK: "blocked"}


def rule_for(rows: Reader, site: SiteView, url: str) -> ServerRule:
    """Return the rule of the longest domain that the URL's host belongs to, or else what the mode implies.
    With an allow list, a limited server is not on the list. A rule without a port covers all ports."""
    host = host_of(url)
    if site.federation == OFF or not host or host == host_of(site.federation_url):
        return _BLOCKED
    labels = host.partition(":")[0].split(".")[-LABELS_MAX:]
    domains = (host, *(".".join(labels[at:]) for at in range(len(labels))))
    rules = (
        SERVER_RULES.get(rows, ServerRuleKey(SITE_PARTITION, domain)) for domain in dict.fromkeys(domains)
    )
    rule = next(filter(None, rules), None)
    if site.federation == ALLOW_LIST and (rule is None or rule.level != ALLOW):
        return _BLOCKED
    return rule or _ALLOWED


def rule_for_handle(rows: Reader, site: SiteView, handle: str) -> ServerRule:
    """Return the rule of a handle's domain, which an allow list need not name."""
    return rule_for(rows, replace(site, federation="open"), f"https://{handle.rpartition('@')[2]}")


def rule_for_account(rows: Reader, site: SiteView, account: RemoteAccount) -> ServerRule:
    """Return the restrictions of the account's server together with those of its handle's domain."""
    server = rule_for(rows, site, account.actor)
    if not account.other_handle:
        return server
    domain = rule_for_handle(rows, site, account.handle)
    return ServerRule(
        next((level for level in (BLOCK, LIMIT) if level in (server.level, domain.level)), server.level),
        server.rejects_media or domain.rejects_media,
        server.rejects_reports or domain.rejects_reports,
    )


def standing_of_account(rows: Reader, site: SiteView, account: RemoteAccount) -> str:
    return standing_of(_BLOCKED if is_suspended_by_server(account) else rule_for_account(rows, site, account))


def standing_of(rule: ServerRule) -> str:
    """Return `UserMore.standing` for the accounts of a server."""
    return _STANDINGS.get(rule.level, "")


def has_opted_in(site: SiteView, account: User) -> bool:
    return not stays_here(account) and has_chosen_federation(account, site.federation_since_ms)


def federating(rows: Reader, site: SiteView, user: int) -> User | None:
    """Return the account if it is local and active, and other servers may know it."""
    account = USERS.get(rows, UserKey(user))
    if site.federation == OFF or account is None or account.state != "active" or is_remote(account):
        return None
    return account if has_opted_in(site, account) else None


def suspended(rows: Reader, site: SiteView, user: int) -> User | None:
    """Return the account if moderators have suspended it, and other servers knew it before."""
    account = USERS.get(rows, UserKey(user))
    if site.federation == OFF or account is None or account.state != "suspended":
        return None
    return account if has_opted_in(site, account) and local_actor(rows, user).sealed_key else None


def approves_followers(site: SiteView, account: User) -> bool:
    """If only members may read the site, every account is closed to other servers. It stays so when the
    site opens, until its owner shows it to visitors."""
    return is_closed(account) or is_kept_for_members(account) or site.readers == MEMBERS


def reach_of(rows: Reader, site: SiteView, post_id: int, post: Post) -> str | None:
    """Return who sees a local post on other servers: EVERYONE, FOLLOWERS, or None for nobody."""
    author = federating(rows, site, post.author)
    if author is None or not is_for_readers(post) or story_of(post) is not None:
        return None
    if audience_of(post) not in (EVERYONE, FOLLOWERS) or switches_of(rows, post_id).stays_local:
        return None
    return FOLLOWERS if approves_followers(site, author) else audience_of(post)


def addresses_of(site: SiteView) -> Addresses:
    return Addresses(site.federation_url)
