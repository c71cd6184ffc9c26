"""The code flow: sends a person to the provider, and admits the one who returns."""

from collections.abc import Mapping
from os import urandom
from typing import Final

from blake3 import blake3

from cluster.clock import now_ms, now_s
from node.features.accounts import second_factor_commands
from node.features.accounts.provider_rows import require_link
from node.features.accounts.session_commands import OpenSession, check_not_retired
from node.features.mail.mailer import Mailer
from node.features.member_groups.commands import JOINED_MAX
from node.features.oidc.access_commands import Confirmation, RenewAccess, WithdrawAccess
from node.features.oidc.attempts import ATTEMPT_S, Admitted, Attempt, SignInFailed
from node.features.oidc.group_rules import local_names, managed_group, role_of
from node.features.oidc.identity_commands import SpendToken
from node.features.oidc.link_actions import (
    digest_of,
    home_of,
    identity_of,
    link,
    log,
    owner_of,
    set_memberships,
)
from node.features.oidc.provider.client import Provider
from node.features.oidc.provider.errors import ProviderError
from node.features.oidc.provider.tokens import CLOCK_SKEW_S, Person, uses_groups
from node.features.sign_in.decision_access import suspended
from node.features.sign_in.known_devices import Device
from node.features.sign_in.provider_commands import ProviderStep
from node.features.sign_in.second_factor_needed import FirstStep, after_provider, check_second_factor
from node.features.sign_in.session_actions import NEVER_MS, Sessions
from node.features.sign_in.waiting_sign_ins import check_not_waiting
from node.features.sign_up.invitations import SiteInvitations
from node.runtime.caller import Caller, is_recent
from node.runtime.node import Node
from node.runtime.refresh_tokens import SECRET_BYTES, RefreshToken
from node.runtime.settings import Oidc
from node.social import people
from node.social.feature_levels import Level
from node.social.keys import UserKey
from node.social.records import USERS
from storage.ids import partition_of

# Every request has a `max_age`, because only then must the provider say when it checked the person.
USUAL_AGE_S_MAX: Final = 365 * 86400
FRESH_AGE_S_MAX: Final = 300
LOGGED_CHARACTERS_MAX: Final = 300  # of a text from the provider
# The `error` of a callback (RFC 6749 §4.1.2.1). All others mean that the client is not set up correctly.
ERROR_KINDS: Final = {
    **dict.fromkeys(
        ("access_denied", "login_required", "consent_required", "interaction_required"), "denied"
    ),
    **dict.fromkeys(("server_error", "temporarily_unavailable"), "unreachable"),
}


async def authorization_url(node: Node, attempt: Attempt) -> str:
    """Raises ProviderError, SignInFailed."""
    if node.database.level < Level.VERSION_1_2:
        raise SignInFailed("setup", "all nodes must be upgraded first")
    fresh_s = max(1, min(FRESH_AGE_S_MAX, int(node.settings.accounts.admin_session_s / 2)))
    return await node.get(Provider).authorization_url(
        redirect_uri=attempt.redirect_uri,
        state=attempt.secret("state"),
        nonce=attempt.secret("nonce"),
        verifier=attempt.secret("verifier"),
        max_age_s=fresh_s if attempt.is_fresh else USUAL_AGE_S_MAX,
        asks_again=attempt.is_fresh,
    )


async def redeem(caller: Caller, attempt: Attempt, query: Mapping[str, str]) -> Person:
    """Return the person of a callback, once. A school shares one address, so only rejected codes count
    against it. Raises ProviderError, SignInFailed, Problem rate_limited."""
    node, address = caller.node, f"{caller.address_key}:provider"
    if "error" in query:
        text = f"{query['error']}: {query.get('error_description', '')}"[:LOGGED_CHARACTERS_MAX]
        advice = ": allow this client all of oidc.scopes" if query["error"] == "invalid_scope" else ""
        kind = ERROR_KINDS.get(query["error"], "setup")
        raise SignInFailed(kind, f"the provider responded {text!r}{advice}")
    node.limits.check("reads", [address], now_s())
    try:
        person = await node.get(Provider).redeem(
            code=query.get("code", ""),
            redirect_uri=attempt.redirect_uri,
            nonce=attempt.secret("nonce"),
            verifier=attempt.secret("verifier"),
            issuer=query.get("iss"),
        )
    except ProviderError as error:
        if error.kind == "rejected":
            node.limits.count("reads", address, now_s())
        raise
    node.limits.take("sign_in_wide", [f"subject:{person.subject}"], now_s())
    digest = digest_of(node, "attempt", attempt.seed.hex())
    spend = SpendToken(digest, attempt.started_ms + ATTEMPT_S * 1000)
    if not await caller.do(home_of(node, digest), spend, bool, grows=False):
        raise SignInFailed("used", "this attempt was finished before, or has expired")
    return person


async def admit(caller: Caller, person: Person, language: str) -> Admitted:
    """Apply the settings to the person's groups. A member who is no longer admitted is paused at once. Raises
    SignInFailed, and like `_offer_appeal`."""
    node, settings = caller.node, caller.node.settings.oidc
    sent_groups = [*person.groups, *person.group_ids]
    identity, role = await identity_of(node, person.subject), role_of(settings, sent_groups)
    if role is None:
        if user := await owner_of(node, identity):
            await caller.do(partition_of(user), WithdrawAccess(user, identity.digest), grows=False)
            await set_memberships(caller, user, ())
            await _offer_appeal(node, user)
        claim = _describe_groups(settings, sent_groups)
        raise SignInFailed("not_admitted", f"the person is in none of oidc.allowed_groups; {claim}")
    if uses_groups(settings) and not sent_groups:
        log.warning("oidc_no_groups", reason=_describe_groups(settings, sent_groups))
    names = local_names(settings, person.groups, person.group_ids)
    with node.database.read() as rows:
        groups = {name: managed_group(rows, name) for name in names}
    if missing := sorted(name for name, group_id in groups.items() if not group_id):
        log.info("oidc_groups_missing", names=repr(missing)[:LOGGED_CHARACTERS_MAX])
    at_ms, age_s, address = now_ms(), person.auth_age_s, node.get(Mailer).find_address(person.email)
    confirmation = Confirmation(
        at_ms=at_ms,
        role=role,
        provider_session=digest_of(node, "session", person.sid) if person.sid else b"",
        email=address.text if address else "",
        language=language,
        has_auth_time=age_s is not None,
    )
    group_ids = tuple(sorted(filter(None, groups.values())))[:JOINED_MAX]
    return Admitted(
        identity, confirmation, group_ids, None if age_s is None else max(0, at_ms - age_s * 1000)
    )


def _describe_groups(settings: Oidc, groups: list[str]) -> str:
    if groups:
        return f"the claim `{settings.groups_claim}` has {groups}"[:LOGGED_CHARACTERS_MAX]
    return (
        f"the claim `{settings.groups_claim}` is missing or empty. If the person has groups, add their scope "
        f"(often `groups`) to oidc.scopes, which has {list(settings.scopes)}, and check oidc.groups_claim"
    )


async def _offer_appeal(node: Node, user: int) -> None:
    """Let a suspended leaver read why, as a password would. Raises SecondFactorNeeded, Suspended."""
    await node.database.require_visible(partition_of(user))
    with node.database.read() as rows:
        credential = people.credential(rows, user) if people.is_suspended(rows, user) else None
    if credential:
        check_second_factor(node, user, credential.changed_ms)
        raise suspended(node, user)


async def find_or_link(caller: Caller, admitted: Admitted, attempt: Attempt) -> int:
    """Return the person's account; 0 for a newcomer. Raises SignInFailed, Refused."""
    oldest_ms = attempt.started_ms - (FRESH_AGE_S_MAX + CLOCK_SKEW_S) * 1000
    is_silent = admitted.authenticated_ms is not None and admitted.authenticated_ms < oldest_ms
    if is_silent and (attempt.permit or attempt.invitation):
        raise SignInFailed("other_person", "linking needs a new sign-in, but the provider ignored max_age")
    if attempt.permit:
        await link(caller, admitted, attempt.permit, attempt.session)
        return attempt.permit.user
    user = await owner_of(caller.node, admitted.identity)
    if attempt.user not in (0, user):
        raise SignInFailed("other_person", f"account {attempt.user} is linked to another identity")
    return user


async def renew(caller: Caller, user: int, admitted: Admitted, session: int = 0) -> None:
    """Give the account its deadline, role and groups. Raises like `welcome`."""
    command = RenewAccess(user, admitted.identity.digest, admitted.confirmation, session)
    await caller.do(partition_of(user), command, grows=False)
    await welcome(caller, user, admitted)


async def welcome(caller: Caller, user: int, admitted: Admitted) -> None:
    """Give a new or renewed account its groups. Raises Problem waiting, application_rejected, and Refused
    `retired`."""
    node = caller.node
    await node.database.require_visible(partition_of(user))
    with node.database.read() as rows:
        may_appeal, account = people.is_suspended(rows, user), USERS.get(rows, UserKey(user))
    if not may_appeal:
        check_not_retired(account)
        check_not_waiting(node, user)
    await set_memberships(caller, user, admitted.group_ids)
    if admitted.confirmation.role == "admin":
        await node.get(SiteInvitations).end_setup()


async def open_session(
    caller: Caller, device: Device, user: int, admitted: Admitted, attempt: Attempt | None = None
) -> RefreshToken:
    """Raises SecondFactorNeeded, Suspended, Refused `unauthenticated`."""
    node, digest, sessions = caller.node, admitted.identity.digest, caller.node.get(Sessions)
    with node.database.read() as rows:
        has_auth_time = require_link(rows, user, digest).has_auth_time
        credential, username = people.credential(rows, user), people.usernames(rows, {user})[user]
        needs_factor = second_factor_commands.is_needed(rows, user)
        has_passkeys = bool(second_factor_commands.passkeys(rows, user))
        is_suspended = people.is_suspended(rows, user)
    authenticated_ms, at_ms = admitted.authenticated_ms, admitted.confirmation.at_ms
    if authenticated_ms is None:
        # Without `auth_time`, the sign-in counts as recent only if the account can prove nothing better.
        needs_factor |= has_passkeys and attempt is not None and attempt.is_fresh
        too_old_ms = at_ms - int(node.settings.accounts.admin_session_s * 1000) - 1
        authenticated_ms = too_old_ms if has_auth_time or has_passkeys else at_ms
    has_factor = bool(attempt and attempt.permit and attempt.permit.has_second_factor)
    step = ProviderStep(digest, admitted.confirmation.provider_session, authenticated_ms, has_factor)
    changed_ms = credential.changed_ms if credential else NEVER_MS
    if needs_factor and not has_factor:
        raise after_provider(node, FirstStep(user, changed_ms, step))
    if is_suspended:
        raise suspended(node, user)
    secret = urandom(SECRET_BYTES)
    command = OpenSession(user, changed_ms, blake3(secret).digest(), sessions.expires_ms())
    return await sessions.enter(caller, device, username, command, secret, step)


async def is_fresh(node: Node, token: RefreshToken) -> bool:
    """Return whether a new session counts as a recent sign-in."""
    await node.database.require_visible(partition_of(token.user))
    with node.database.read() as rows:
        signed = people.check_session(rows, token.user, token.session, now_ms())
    return signed is not None and is_recent(node, signed)
