"""Accounts, the relations between them, and reports."""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec import Meta

from node.features.accounts.actions import choose_indexing, update_profile
from node.features.accounts.commands import AVATAR_KEPT, AVATAR_NONE
from node.features.accounts.profile_views import with_seen_follows
from node.features.blocks import actions as blocks
from node.features.follows import actions as follows
from node.features.follows import reads as lists
from node.features.mastodon import account_actions
from node.features.mastodon.account_choices import Credentials, Following, Muting
from node.features.mastodon.account_reads import (
    familiar_followers,
    profile,
    relationships,
    reported_as,
    user_at,
)
from node.features.mastodon.instance_views import rules
from node.features.mastodon.paging import Paging, add_link
from node.features.mastodon.parameters import MULTIPART, uploaded
from node.features.mastodon.people_views import own_account
from node.features.mastodon.rendering import base_of, rendering_for
from node.features.mastodon.routes import MastodonRoutes, not_offered
from node.features.mastodon.status_ids import current_target
from node.features.media.actions import store_photo, wait_for_variants
from node.features.messages.reads import conversation_with
from node.features.moderation import actions as moderation
from node.http.remote_opening import open_user, resolve_handle
from node.http.request import Request, Response, render
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import findings
from node.social.people import AvatarUrl, PeoplePage, rfc3339
from node.social.visibility import account_access
from storage.ids import partition_of
from storage.rows import Reader

routes = MastodonRoutes()

AVATAR_TIMEOUT_S: Final = (
    25.0  # for its variants, because apps send it in one request, and give up after 30 s
)

ACCOUNT: Final = "/api/v1/accounts/<id:user_id>"
PUBLIC: Final[dict[str, Any]] = {"sign_in": "optional", "scope": "read:accounts"}
REPORTED_MAX: Final = 20  # statuses of one report
CATEGORY_OF: Final = {"spam": "spam", "legal": "illegal"}  # ours; all others are "other"

Id = Annotated[int, Meta(gt=0, lt=2**63 - 1)]
PageOf = Callable[[int | None, int, AvatarUrl], PeoplePage]


class Lookup(msgspec.Struct, frozen=True):
    acct: str = ""


class Ids(msgspec.Struct, frozen=True):
    id: tuple[Id, ...] = ()


class NewReport(msgspec.Struct, frozen=True):
    account_id: Id
    status_ids: Annotated[tuple[Id, ...], Meta(max_length=REPORTED_MAX)] = ()
    comment: Annotated[str, Meta(max_length=findings.TEXT_MAX)] = ""
    category: Literal["spam", "legal", "violation", "other"] = "other"
    rule_ids: tuple[str, ...] = ()
    forward: bool = False
    forward_to_domains: tuple[str, ...] = ()


# --- one's own account ---------------------------------------------------------------------------------
@routes.add("GET", "/api/v1/accounts/verify_credentials", "One's own account", scope="read:accounts profile")
def verify_credentials(node: Node, rows: Reader, request: Request) -> Response:
    return render(own_account(rendering_for(node, rows, request)))


@routes.add(
    "PATCH",
    "/api/v1/accounts/update_credentials",
    "Change the profile",
    scope="write:accounts",
    upload=MULTIPART,
)
async def update_credentials(node: Node, request: Request, caller: Caller) -> Response:
    bytes_max = dict.fromkeys(("avatar", "header"), node.settings.media.photo_bytes_max)
    async with uploaded(node, request, Credentials, bytes_max) as (change, files):
        await node.database.require_current(caller.home)
        with node.database.read() as rows:
            before = own_account(rendering_for(node, rows, request))
        change.check(before, files)
        avatar = await store_photo(caller, files["avatar"]) if "avatar" in files else AVATAR_KEPT
    if avatar != AVATAR_KEPT:
        await wait_for_variants(node, avatar, AVATAR_TIMEOUT_S)
    await update_profile(
        caller, display_name=change.display_name, bio=change.note, avatar=avatar, private=change.locked,
        website=change.website(),
    )  # fmt: skip
    if change.indexable is not None:
        await choose_indexing(caller, is_allowed=change.indexable)
    if change.chooses_audience(before):
        await account_actions.choose_audience(caller, is_public=change.source.privacy == "public")
    return _render_own(node, request)


@routes.add("DELETE", "/api/v1/profile/avatar", "Remove the avatar", scope="write:accounts")
async def delete_avatar(node: Node, request: Request, caller: Caller) -> Response:
    await update_profile(caller, avatar=AVATAR_NONE)
    return _render_own(node, request)


@routes.add("DELETE", "/api/v1/profile/header", "No profile has a header", scope="write:accounts")
async def delete_header(node: Node, request: Request) -> Response:
    return _render_own(node, request)


def _render_own(node: Node, request: Request) -> Response:
    with node.database.read() as rows:
        return verify_credentials(node, rows, request)


# --- other accounts ------------------------------------------------------------------------------------
@routes.add("GET", ACCOUNT, "An account", before=open_user, **PUBLIC)
def show_account(node: Node, rows: Reader, request: Request, user_id: int) -> Response:
    user = with_seen_follows(
        node, rows, profile(rows, user_id, request.viewer, node.avatar_url), request.viewer
    )
    return render(rendering_for(node, rows, request).account(user))


@routes.add("GET", "/api/v1/accounts", "Several accounts", **PUBLIC)
def show_accounts(node: Node, rows: Reader, request: Request, parameters: Ids) -> Response:
    return render(rendering_for(node, rows, request).accounts(parameters.id, lists=False))


@routes.add("GET", "/api/v1/accounts/lookup", "The account with a name", **PUBLIC)
async def lookup_account(node: Node, request: Request, parameters: Lookup) -> Response:
    name = user_at(parameters.acct, base_of(node, request))
    remote = await resolve_handle(node, request, name)
    with node.database.read() as rows:
        user = remote or node.find_user(rows, name)
        accounts = rendering_for(node, rows, request).accounts([user] if user else [], lists=False)
    if not accounts:
        raise Problem("not_found", "there is no account with this name on this site")
    return render(accounts[0])


@routes.add("GET", "/api/v1/accounts/relationships", "Relations to accounts", scope="read:follows")
def show_relationships(rows: Reader, viewer: int, parameters: Ids) -> Response:
    return render(relationships(rows, viewer, list(dict.fromkeys(parameters.id))))


@routes.add("GET", "/api/v1/accounts/familiar_followers", "Followers whom you follow", scope="read:follows")
def show_familiar_followers(node: Node, rows: Reader, request: Request, parameters: Ids) -> Response:
    rendering = rendering_for(node, rows, request)
    familiar = familiar_followers(rows, request.viewer, parameters.id)
    return render([{"id": str(user), "accounts": rendering.accounts(ids)} for user, ids in familiar.items()])


# --- lists ---------------------------------------------------------------------------------------------
@routes.add("GET", f"{ACCOUNT}/followers", "An account's followers", **PUBLIC)
def followers(node: Node, rows: Reader, request: Request, parameters: Paging, user_id: int) -> Response:
    if _is_closed(rows, user_id, request.viewer):
        return render([])
    return _render_people(
        node, rows, request, parameters, partial(lists.followers, rows, user_id, request.viewer)
    )


@routes.add("GET", f"{ACCOUNT}/following", "The accounts that an account follows", **PUBLIC)
def following(node: Node, rows: Reader, request: Request, parameters: Paging, user_id: int) -> Response:
    if _is_closed(rows, user_id, request.viewer):
        return render([])
    return _render_people(
        node, rows, request, parameters, partial(lists.following, rows, user_id, request.viewer)
    )


@routes.add("GET", "/api/v1/follow_requests", "Pending follow requests", scope="read:follows")
def follow_requests(node: Node, rows: Reader, request: Request, parameters: Paging) -> Response:
    return _render_people(
        node, rows, request, parameters, partial(lists.follow_requests, rows, request.viewer)
    )


@routes.add("GET", "/api/v1/blocks", "Blocked accounts", scope="read:blocks")
def blocked(node: Node, rows: Reader, request: Request, parameters: Paging) -> Response:
    return _render_people(node, rows, request, parameters, partial(lists.blocks, rows, request.viewer))


@routes.add("GET", "/api/v1/mutes", "Muted accounts", scope="read:mutes")
def muted(node: Node, rows: Reader, request: Request, parameters: Paging) -> Response:
    return _render_people(node, rows, request, parameters, partial(lists.mutes, rows, request.viewer))


def _is_closed(rows: Reader, user: int, viewer: int) -> bool:
    """Apps expect an empty list for a private account, not an error."""
    access = account_access(rows, user, viewer)
    return access.account and not access.posts


def _render_people(node: Node, rows: Reader, request: Request, paging: Paging, page_of: PageOf) -> Response:
    paging.require_downwards()
    page = page_of(paging.before if paging.max_id else None, paging.count(40, 80), node.avatar_url)
    rendering = rendering_for(node, rows, request)
    add_link(request, rendering.base, page.after, None)
    return render([rendering.account(user) for user in page.users])


# --- relations -----------------------------------------------------------------------------------------
@routes.add("POST", f"{ACCOUNT}/follow", "Follow an account", scope="write:follows")
async def follow_account(caller: Caller, parameters: Following, user_id: int) -> Response:
    parameters.check()
    await follows.follow(caller, user_id)
    return await _render_relationship(caller, user_id)


@routes.add("POST", f"{ACCOUNT}/mute", "Mute an account", scope="write:mutes")
async def mute(caller: Caller, parameters: Muting, user_id: int) -> Response:
    parameters.check()
    await follows.mute(caller, user_id)
    return await _render_relationship(caller, user_id)


async def _render_relationship(caller: Caller, user: int) -> Response:
    database = caller.node.database
    await database.visible(caller.home)
    if partition_of(user) < caller.node.partitions:
        await database.visible(partition_of(user))
    with database.read() as rows:
        return render(relationships(rows, caller.user, [user])[0])


def _serve(path: str, scope: str, action: Callable[[Caller, int], Awaitable[object]]) -> None:
    @routes.add("POST", path, "Change the relation to an account", scope=scope)
    async def change_relation(caller: Caller, user_id: int) -> Response:
        await action(caller, user_id)
        return await _render_relationship(caller, user_id)


_serve(f"{ACCOUNT}/unfollow", "write:follows", follows.unfollow)
_serve(f"{ACCOUNT}/remove_from_followers", "write:follows", follows.remove_follower)
_serve(f"{ACCOUNT}/block", "write:blocks", blocks.block)
_serve(f"{ACCOUNT}/unblock", "write:blocks", blocks.unblock)
_serve(f"{ACCOUNT}/unmute", "write:mutes", follows.unmute)
_serve("/api/v1/follow_requests/<id:user_id>/authorize", "write:follows", follows.accept_request)
_serve("/api/v1/follow_requests/<id:user_id>/reject", "write:follows", follows.reject_request)


# --- reports -------------------------------------------------------------------------------------------
@routes.add("POST", "/api/v1/reports", "Report an account or its statuses", scope="write:reports")
async def report(node: Node, request: Request, caller: Caller, parameters: NewReport) -> Response:
    with node.database.read() as rows:
        user = profile(rows, parameters.account_id, caller.user, node.avatar_url)
        account = rendering_for(node, rows, request).account(user)
    subjects = [await _subject(caller, status_id) for status_id in parameters.status_ids]
    subjects = subjects or [(findings.USER, parameters.account_id, 0)]
    category, text = CATEGORY_OF.get(parameters.category, "other"), _report_text(node, parameters)
    domain = user.username.partition("@")[2]
    if parameters.forward and {name.lower() for name in parameters.forward_to_domains} - {domain}:
        raise not_offered("A report can only be forwarded to the server of the reported account.")
    forward = parameters.forward and bool(domain)
    with node.database.read() as rows:
        earlier = [reported_as(rows, caller.user, subject) for _, subject, _ in subjects]
    if all(sent and (text or forward or sent != category) for sent in earlier):
        raise not_offered("You have already reported this, and a report cannot be changed.")
    for kind, subject, conversation in subjects:
        stored = await moderation.report(caller, kind, subject, category, text, conversation, forward=forward)
    return render(
        {
            "id": str(subject),
            "action_taken": False,
            "action_taken_at": None,
            "category": parameters.category,
            "comment": parameters.comment,
            "forwarded": forward,
            "created_at": rfc3339(stored.at_ms),
            "status_ids": [str(status_id) for status_id in parameters.status_ids],
            "rule_ids": parameters.rule_ids,
            "target_account": account,
        }
    )


async def _subject(caller: Caller, status_id: int) -> tuple[str, int, int]:
    """Return the kind and the id of a reported status, and the conversation of a message. Apps block first
    and report then, so a message need not be readable; the action decides."""
    database = caller.node.database
    await database.require_current(partition_of(status_id))
    if conversation := await database.with_rows(lambda rows: conversation_with(rows, caller.user, status_id)):
        return findings.MESSAGE, status_id, conversation
    target = await current_target(caller.node, status_id, caller.user)
    return (findings.COMMENT, target.comment, 0) if target.comment else (findings.POST, target.post, 0)


def _report_text(node: Node, new: NewReport) -> str:
    """Return the comment and the broken rules, which are cited by their numbers if there is little room."""
    known, broken = {rule["id"]: rule["text"] for rule in rules(node)}, dict.fromkeys(new.rule_ids)
    if broken.keys() - known.keys():
        raise not_offered("This site has no such rule; load its rules again.")
    for cited in ([f"§{rule} {known[rule]}" for rule in broken], [f"§{rule}" for rule in broken]):
        text = "\n".join([new.comment, *cited]).strip()
        if len(text) <= findings.TEXT_MAX:
            return text
    raise not_offered("The comment leaves no room for the rules; shorten it.")
