"""Push messages: what a user wants to get on their devices, and the subscriptions of those devices."""

import re
from base64 import urlsafe_b64decode
from typing import Annotated, Final, Literal

import msgspec

from cluster.clock import now_ms
from node.features.accounts import push_subscription_commands as push_subscriptions
from node.features.accounts.push_subscription_commands import (
    ENDPOINT_MAX,
    PushSubscription,
    Subscribe,
    Unsubscribe,
)
from node.features.notifications import setting_commands as notification_settings
from node.features.notifications.push_encryption import AUTH_BYTES, parse_key
from node.features.notifications.push_sender import PushSender, Refusal
from node.features.notifications.push_texts import Content
from node.features.notifications.quiet_hours import find_zone
from node.features.notifications.setting_commands import (
    PEOPLE_MAX,
    TOPICS,
    ZONE_MAX,
    NotificationSettings,
    SetNotificationSettings,
)
from node.features.notifications.vapid import to_text
from node.http.consistency import add_token
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.guarded_client import UrlNotAllowed
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social import session_details
from node.social.people import ShortUser, rfc3339, short_users
from node.social.visibility import account_access
from storage.ids import IdError, parse_id, partition_of
from storage.rows import Reader

TIME: Final = re.compile(r"([01][0-9]|2[0-3]):([0-5][0-9])")
From = Literal["everyone", "following", "off"]
Topic = Annotated[str, msgspec.Meta(max_length=20, extra_json_schema={"enum": [*TOPICS]})]

routes = Routes("notifications")


class QuietHours(Body, frozen=True):
    """Every day from one time to another; nothing is sent then, and what is still new is sent afterwards."""

    start: Annotated[str, msgspec.Meta(pattern=f"^{TIME.pattern}$", examples=["22:00"])]
    end: Annotated[str, msgspec.Meta(pattern=f"^{TIME.pattern}$", examples=["07:00"])]
    time_zone: Annotated[str, msgspec.Meta(max_length=ZONE_MAX, examples=["Europe/Berlin"])] = "UTC"


class SettingsView(msgspec.Struct, frozen=True):
    topics: dict[str, From]  # whose actions cause push messages
    quiet_hours: QuietHours | None
    people_off: tuple[ShortUser, ...]  # what they do causes none


class SettingsChange(Body, frozen=True):
    """Fields that are left out stay as they are."""

    topics: dict[Topic, From] | None = None
    quiet_hours: QuietHours | msgspec.UnsetType | None = msgspec.UNSET  # null: none
    people_off: Annotated[list[str], msgspec.Meta(max_length=PEOPLE_MAX)] | None = None  # ids


class DeviceView(msgspec.Struct, frozen=True):
    session_id: str
    device: str  # such as "Firefox · Linux"; empty if unknown
    since: str
    current: bool


class PushView(msgspec.Struct, frozen=True):
    # The `applicationServerKey` for browsers; null for a moment after the first start.
    public_key: str | None
    devices: tuple[DeviceView, ...]


class PushKeys(Body, frozen=True):
    p256dh: Annotated[str, msgspec.Meta(max_length=100)]
    auth: Annotated[str, msgspec.Meta(max_length=50)]


class NewSubscription(Body, frozen=True):
    """A browser's `PushSubscription` as JSON."""

    endpoint: Annotated[str, msgspec.Meta(max_length=ENDPOINT_MAX)]
    keys: PushKeys
    expirationTime: float | None = None
    language: Annotated[str, msgspec.Meta(max_length=20)] = "en"  # of the messages


# --- settings ------------------------------------------------------------------------------------------
@routes.add("GET", "/v1/notifications/settings", "What causes push messages", answers={200: SettingsView})
def show_settings(node: ReadNode, rows: Reader, viewer: int) -> Response:
    return render(view_settings(node, rows, viewer))


def view_settings(node: ReadNode, rows: Reader, viewer: int) -> SettingsView:
    found = notification_settings.read(rows, viewer)
    topics: dict[str, From] = {
        topic: "off" if topic in found.off else "following" if topic in found.followed_only else "everyone"
        for topic in TOPICS
    }
    quiet = None
    if found.quiet_from != found.quiet_to:
        times = (f"{minute // 60:02}:{minute % 60:02}" for minute in (found.quiet_from, found.quiet_to))
        quiet = QuietHours(start=next(times), end=next(times), time_zone=found.time_zone or "UTC")
    visible = [one for one in found.people_off if account_access(rows, one, viewer).account]
    people = short_users(rows, visible, node.avatar_url)
    return SettingsView(topics, quiet, tuple(people.values()))


@routes.add(
    "PATCH", "/v1/notifications/settings", "Change what causes push messages", body=SettingsChange,
    answers={200: SettingsView}, problems=("invalid_field", "conflict"),
)  # fmt: skip
async def patch_settings(node: Node, request: Request, viewer: int, body: SettingsChange) -> Response:
    await change_settings(node, request, body)
    with node.database.read() as rows:
        return render(view_settings(node, rows, viewer))


async def change_settings(node: Node, request: Request, change: SettingsChange) -> None:
    """Raises Problem invalid_field, and Refused."""
    home = partition_of(request.viewer)
    with node.database.read() as rows:
        after = notification_settings.read(rows, request.viewer)
    if change.topics is not None:
        after = _with_topics(after, change.topics)
    if change.quiet_hours is not msgspec.UNSET:
        after = _with_quiet_hours(after, change.quiet_hours)
    if change.people_off is not None:
        try:
            people = tuple(dict.fromkeys(parse_id(one) for one in change.people_off))
        except IdError as error:
            raise Problem("invalid_field", f"people_off: {error}") from None
        after = msgspec.structs.replace(after, people_off=people)
    command = SetNotificationSettings(request.viewer, after)
    add_token(request, await node.database.do(home, command))
    await node.database.require_visible(home)


def _with_topics(before: NotificationSettings, topics: dict[str, From]) -> NotificationSettings:
    if unknown := topics.keys() - {*TOPICS}:
        raise Problem("invalid_field", f"topics: {sorted(unknown)[0]!r}, want {', '.join(TOPICS)}")
    off = {topic for topic in before.off if topic not in topics}
    followed = {topic for topic in before.followed_only if topic not in topics}
    off |= {topic for topic, who in topics.items() if who == "off"}
    followed |= {topic for topic, who in topics.items() if who == "following"}
    return msgspec.structs.replace(before, off=tuple(sorted(off)), followed_only=tuple(sorted(followed)))


def _with_quiet_hours(before: NotificationSettings, quiet: QuietHours | None) -> NotificationSettings:
    if quiet is None:
        return msgspec.structs.replace(before, quiet_from=0, quiet_to=0, time_zone="")
    if find_zone(quiet.time_zone) is None:
        detail = f"quiet_hours.time_zone: {quiet.time_zone!r} is unknown, want one such as Europe/Berlin"
        raise Problem("invalid_field", detail)
    if not (TIME.fullmatch(quiet.start) and TIME.fullmatch(quiet.end)):  # from a form
        raise Problem("invalid_field", "quiet_hours: want times such as 22:00")
    start, end = (int(time[:2]) * 60 + int(time[3:]) for time in (quiet.start, quiet.end))
    return msgspec.structs.replace(before, quiet_from=start, quiet_to=end, time_zone=quiet.time_zone)


# --- devices -------------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/push", "The site's key, and the devices that get push messages", answers={200: PushView}
)
def show_push(rows: Reader, request: Request, viewer: int) -> Response:
    return render(view_push(rows, viewer, request.session.session))


def view_push(rows: Reader, viewer: int, session: int) -> PushView:
    key = push_subscriptions.public_key(rows)
    devices = [
        DeviceView(
            str(place.session),
            session_details.read(rows, viewer, place.session).device,
            rfc3339(one.made_ms),
            place.session == session,
        )
        for place, one in push_subscriptions.subscriptions_of(rows, viewer)
    ]
    return PushView(to_text(key) if key else None, tuple(devices))


@routes.add(
    "PUT", "/v1/push/subscription", "Send push messages to the device of this session", body=NewSubscription,
    answers={204: None}, problems=("invalid_field", "conflict"), needs_session=True,
)  # fmt: skip
async def subscribe(node: Node, request: Request, viewer: int, body: NewSubscription) -> Response:
    """The subscription ends with the session, and when the push service does not know it any more."""
    key, auth = _bytes("keys.p256dh", body.keys.p256dh), _bytes("keys.auth", body.keys.auth)
    try:
        parse_key(key)
        node.get(PushSender).check_endpoint(body.endpoint)
    except ValueError as error:
        raise Problem("invalid_field", f"keys.p256dh: {error}") from None
    except UrlNotAllowed as error:
        raise Problem("invalid_field", f"endpoint: {error}") from None
    if len(auth) != AUTH_BYTES:
        raise Problem("invalid_field", f"keys.auth: {len(auth)} bytes, want {AUTH_BYTES}")
    home = partition_of(viewer)
    command = Subscribe(viewer, request.session.session, body.endpoint, key, auth, body.language)
    add_token(request, await node.database.do(home, command))
    await node.database.visible(home)
    return empty()


def _bytes(name: str, text: str) -> bytes:
    try:
        return urlsafe_b64decode(text + "=" * (-len(text) % 4))
    except ValueError:
        raise Problem("invalid_field", f"{name}: not base64url") from None


@routes.add(
    "DELETE", "/v1/push/subscription", "Send no more push messages to this device", answers={204: None}
)
async def unsubscribe(node: Node, request: Request, viewer: int) -> Response:
    home = partition_of(viewer)
    command = Unsubscribe(viewer, request.session.session)
    add_token(request, await node.database.do(home, command, grows=False))
    await node.database.visible(home)
    return empty()


@routes.add(
    "PUT", "/v1/push/test", "Send a push message to this device at once",
    answers={204: None}, problems=("not_found", "conflict"),
)  # fmt: skip
async def send_test(node: Node, request: Request, viewer: int) -> Response:
    with node.database.read() as rows:
        device = push_subscriptions.find(rows, viewer, request.session.session)
        can_send = node.get(PushSender).can_send(rows)
    if device is None:
        raise Problem("not_found", "this device gets no push messages")
    if not can_send:
        raise Problem("conflict", "edge nodes cannot send tests; other nodes send the notifications")
    try:
        await node.get(PushSender).send(device, _test_content(node, viewer, device), "high")
    except Refusal as refusal:
        raise Problem("conflict", f"the push service did not accept the message: {refusal}") from None
    return empty()


def _test_content(node: Node, viewer: int, device: PushSubscription) -> Content:
    words = node.get(PushSender).catalogue.choose(device.language, None).named(node.site.view().name)
    text = words("push_test", site=words("name"))
    return Content(
        str(viewer), "test", words("push_test_title"), text, "/settings/notifications", now_ms(), "0", "0", 0
    )
