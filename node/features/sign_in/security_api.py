"""API routes with which users manage how they sign in (`security_actions.py`), and their sessions."""

from typing import Annotated

import msgspec
from msgspec import Meta

from node.features.accounts.second_factor_commands import NAME_MAX
from node.features.mail.address_commands import ADDRESS_MAX
from node.features.mail.mailer import Mailer
from node.features.sign_in.entering import device_of
from node.features.sign_in.second_step_actions import TEXT_MAX
from node.features.sign_in.security_actions import AccountSecurity, AppSetup, PasskeySetup
from node.features.sign_in.session_actions import Sessions
from node.features.sign_in.views import (
    SecurityView,
    SessionList,
    current_security_view,
    list_sessions,
    security_view,
)
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from storage.rows import Reader

PATH = "/v1/users/me/security"
ATTESTATION_MAX = 4 * TEXT_MAX  # characters; some authenticators add certificates

routes = Routes("security")


class FirstCode(Body, frozen=True):
    setup: Annotated[str, Meta(max_length=64)]
    code: Annotated[str, Meta(max_length=64)]  # that the app shows


class RecoveryCodes(msgspec.Struct, frozen=True):
    recovery_codes: tuple[str, ...]  # shown only once; empty if the old ones stay valid


class NewPasskey(Body, frozen=True):
    """The `response` of `navigator.credentials.create()`, with each value in base64url."""

    client_data: Annotated[str, Meta(max_length=TEXT_MAX)]
    attestation: Annotated[str, Meta(max_length=ATTESTATION_MAX)]
    name: Annotated[str, Meta(max_length=NAME_MAX)] = ""


class SecondFactor(Body, frozen=True):
    passkey_after_password: bool


class NewAddress(Body, frozen=True):
    address: Annotated[str, Meta(max_length=ADDRESS_MAX)]


@routes.add("GET", PATH, "How you can sign in", answers={200: SecurityView})
def show_security(node: Node, viewer: int, rows: Reader) -> Response:
    return render(security_view(node, rows, viewer))


@routes.add(
    "PATCH", PATH, "Whether a passkey is required after the password", body=SecondFactor,
    answers={200: SecurityView}, problems=("session_too_old", "conflict"),
)  # fmt: skip
async def change_second_factor(
    node: Node, caller: Caller, viewer: int, security: AccountSecurity, body: SecondFactor
) -> Response:
    await security.ask_for_passkey(caller, is_required=body.passkey_after_password)
    return render(await current_security_view(node, viewer))


# --- authenticator app and recovery codes --------------------------------------------------------------
@routes.add(
    "GET", f"{PATH}/authenticator-app", "A new secret for an authenticator app", answers={200: AppSetup},
    problems=("session_too_old", "conflict"),
)  # fmt: skip
def new_app(caller: Caller, security: AccountSecurity) -> Response:
    return render(security.new_app(caller)).add("Cache-Control", "no-store")


@routes.add(
    "PUT", f"{PATH}/authenticator-app", "Require codes of an authenticator app after the password",
    body=FirstCode, answers={200: RecoveryCodes}, limit="writes",
    problems=("session_too_old", "wrong_code", "conflict"),
)  # fmt: skip
async def set_app(caller: Caller, security: AccountSecurity, body: FirstCode) -> Response:
    codes = await security.set_app(caller, body.setup, body.code)
    return render(RecoveryCodes(codes)).add("Cache-Control", "no-store")


@routes.add(
    "DELETE", f"{PATH}/authenticator-app", "Remove the authenticator app", answers={204: None},
    problems=("session_too_old", "conflict"),
)  # fmt: skip
async def remove_app(caller: Caller, security: AccountSecurity) -> Response:
    await security.remove_app(caller)
    return empty()


@routes.add(
    "PUT", f"{PATH}/recovery-codes", "Replace the recovery codes", answers={200: RecoveryCodes},
    problems=("session_too_old", "conflict"),
)  # fmt: skip
async def new_codes(caller: Caller, security: AccountSecurity) -> Response:
    return render(RecoveryCodes(await security.new_codes(caller))).add("Cache-Control", "no-store")


# --- passkeys ------------------------------------------------------------------------------------------
@routes.add(
    "GET", f"{PATH}/passkeys", "What a browser needs to make a passkey", answers={200: PasskeySetup},
    problems=("session_too_old", "conflict"),
)  # fmt: skip
def new_passkey(node: Node, request: Request, caller: Caller, security: AccountSecurity) -> Response:
    return render(security.new_passkey(caller, device_of(node, request))).add("Cache-Control", "no-store")


@routes.add(
    "PUT", f"{PATH}/passkeys", "Add a passkey", body=NewPasskey, answers={200: SecurityView},
    problems=("session_too_old", "invalid_field", "conflict"),
)  # fmt: skip
async def add_passkey(
    node: Node, request: Request, caller: Caller, viewer: int, security: AccountSecurity, body: NewPasskey
) -> Response:
    await security.add_passkey(
        caller, device_of(node, request), body.name, body.client_data, body.attestation
    )
    return render(await current_security_view(node, viewer))


@routes.add(
    "DELETE", f"{PATH}/passkeys/<id:passkey_id>", "Remove a passkey", answers={204: None},
    problems=("session_too_old", "conflict"),
)  # fmt: skip
async def remove_passkey(caller: Caller, security: AccountSecurity, passkey_id: int) -> Response:
    await security.remove_passkey(caller, passkey_id)
    return empty()


# --- mail address --------------------------------------------------------------------------------------
@routes.add(
    "PUT", f"{PATH}/address", "Set the mail address; it counts once it is confirmed", body=NewAddress,
    answers={200: SecurityView}, problems=("session_too_old", "invalid_field", "conflict"),
)  # fmt: skip
async def set_address(
    node: Node, request: Request, caller: Caller, viewer: int, security: AccountSecurity, body: NewAddress
) -> Response:
    language = node.get(Mailer).language(None, request.header("accept-language"))
    await security.set_address(caller, body.address, language)
    return render(await current_security_view(node, viewer))


@routes.add(
    "DELETE", f"{PATH}/address", "Remove the mail address", answers={204: None},
    problems=("session_too_old", "conflict"),
)  # fmt: skip
async def remove_address(caller: Caller, security: AccountSecurity) -> Response:
    await security.remove_address(caller)
    return empty()


# --- sessions ------------------------------------------------------------------------------------------
@routes.add("GET", "/v1/sessions", "Your sessions, the last used first", answers={200: SessionList})
def show_sessions(request: Request, rows: Reader) -> Response:
    return render(SessionList(tuple(list_sessions(rows, request.session))))


@routes.add(
    "DELETE", "/v1/sessions/<id:session_id>", "End one of your sessions", answers={204: None},
)  # fmt: skip
async def end_listed_session(caller: Caller, sessions: Sessions, session_id: int) -> Response:
    await sessions.end(caller, caller.user, session_id)
    return empty()


@routes.add("DELETE", "/v1/sessions/others", "End all your sessions except this one", answers={204: None})
async def end_other_sessions(caller: Caller, sessions: Sessions) -> Response:
    await sessions.end_others(caller)
    return empty()
