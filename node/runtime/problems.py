"""Problems: the errors that clients get, and the one table of their codes.

The state machine rejects a command with a code, which is looked up here. Clients may rely on `code`; `title`
and `detail` are for people.
"""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, ClassVar, Final

import msgspec

# Used where an error has no detail of its own.
DETAILS: Final = {
    "precondition_failed": "the entity tags in If-Match or If-None-Match do not match",
    "not_found": "it does not exist, or you may not see it",
    "method_not_allowed": "the Allow header lists the methods of this address",
    "too_large": "send a smaller body",
    "internal": "this is a bug; the log has the cause under this X-Request-Id",
}


class Kind(msgspec.Struct, frozen=True):
    """The status and title of a code."""

    status: int
    title: str


CODES: Final[dict[str, Kind]] = {
    "malformed_request": Kind(400, "Bad request"),
    "malformed_json": Kind(400, "Malformed JSON"),
    "malformed_form": Kind(400, "Malformed form"),
    "invalid_cursor": Kind(400, "Invalid cursor"),
    "invalid_token": Kind(400, "Invalid Heliograph-Token header"),
    "unauthenticated": Kind(401, "Authentication required"),
    "wrong_credentials": Kind(401, "Wrong username or password"),
    "second_factor_needed": Kind(401, "Second factor required"),
    "wrong_code": Kind(401, "Wrong code"),
    "forbidden": Kind(403, "Forbidden"),
    "suspended": Kind(403, "Account suspended"),
    "retired": Kind(403, "Account retired"),
    "invalid_signature": Kind(403, "Invalid signature"),
    "session_too_old": Kind(403, "Recent sign-in required"),
    "admin_second_factor": Kind(403, "Second factor required for admins"),
    "sign_up_closed": Kind(403, "Sign-up closed"),
    "invitation_needed": Kind(403, "Invitation required"),
    "invitation_unknown": Kind(403, "Invalid invitation"),
    "invitation_expired": Kind(403, "Invitation expired"),
    "invitation_used": Kind(403, "Invitation already used"),
    "answer_needed": Kind(403, "Answer required"),
    "waiting": Kind(403, "Waiting for approval"),
    "application_rejected": Kind(403, "Application rejected"),
    "provider_needed": Kind(403, "Sign-in at the identity provider required"),
    "password_needed": Kind(403, "New password required"),
    "texts_not_accepted": Kind(403, "Texts of the site not accepted"),
    "too_many_invitations": Kind(403, "Invitation limit reached"),
    "quota_reached": Kind(403, "Storage quota reached"),
    "new_account_limit": Kind(403, "Limit for new accounts reached"),
    "not_found": Kind(404, "Not found"),
    "method_not_allowed": Kind(405, "Method not allowed"),
    "too_slow": Kind(408, "Request timeout"),
    "recipient_retired": Kind(409, "Recipient retired"),
    "conflict": Kind(409, "Conflict"),
    "in_review": Kind(409, "Waits for a moderator"),
    "edit_locked": Kind(409, "Cannot be edited now"),
    "crop_needed": Kind(409, "The new file must be cropped"),
    "sold_out": Kind(409, "Sold out"),
    "not_open": Kind(409, "Not open yet"),
    "group_name_taken": Kind(409, "Group name already taken"),
    "username_taken": Kind(409, "Username already taken"),
    "request_in_progress": Kind(409, "Request already in progress"),
    "upload_mismatch": Kind(409, "Upload has different content"),
    "upload_expired": Kind(410, "Upload URL expired"),
    "removed": Kind(410, "Removed by an admin"),
    "link_ended": Kind(410, "Link no longer valid"),
    "length_required": Kind(411, "Length required"),
    "precondition_failed": Kind(412, "Precondition failed"),
    "too_large": Kind(413, "Content too large"),
    "unsupported_media": Kind(415, "Unsupported media type"),
    "range_not_satisfiable": Kind(416, "Range not satisfiable"),
    "unknown_field": Kind(422, "Unknown field"),
    "invalid_field": Kind(422, "Invalid field"),
    "text_not_allowed": Kind(422, "Text not allowed"),
    "invalid_username": Kind(422, "Invalid username"),
    "invalid_password": Kind(422, "Invalid password"),
    "invalid_media": Kind(422, "Invalid media"),
    "size_mismatch": Kind(422, "Size does not match"),
    "type_mismatch": Kind(422, "Content type does not match"),
    "too_many_follows": Kind(422, "Follow limit reached"),
    "too_many_uploads": Kind(422, "Too many unfinished uploads"),
    "idempotency_key_reused": Kind(422, "Idempotency-Key already used"),
    "rate_limited": Kind(429, "Too many requests"),
    "headers_too_large": Kind(431, "Request header fields too large"),
    "checksum_mismatch": Kind(460, "Checksum does not match"),  # the status is that of tus
    "internal": Kind(500, "Internal server error"),
    "not_implemented": Kind(501, "Not implemented"),
    "unavailable": Kind(503, "Service unavailable"),
    "outcome_unknown": Kind(503, "Outcome unknown"),
    "storage_full": Kind(507, "Insufficient storage"),
}


class Problem(Exception):
    """An error for the client, raised by actions, handlers and checks.

    `code` is a key of CODES, or this raises KeyError. `detail` says what is wrong and what to do. `headers`
    are sent with the response (Retry-After, RateLimit-*, …).
    """

    members: Mapping[str, Any] = MappingProxyType({})  # further members of the document (RFC 9457 §3.2)

    def __init__(self, code: str, detail: str = "", headers: dict[str, str] | None = None) -> None:
        super().__init__(code, detail)
        self.kind = CODES[code]
        self.code = code
        self.detail = detail or DETAILS.get(code, self.kind.title)
        self.headers = headers or {}

    @property
    def status(self) -> int:
        return self.kind.status


class Restoring(Problem):
    """An original is in an archive class of the bucket, and its restore has been requested."""

    DETAIL: Final = "this original is in cold storage and is being restored; try again in a few hours"

    def __init__(self) -> None:
        super().__init__("unavailable", self.DETAIL, {"Retry-After": str(3 * 3600)})


class CodedError(Exception):
    """An error of a service that reaches the client as the problem `code`, unless an action handles it."""

    code: ClassVar[str]
