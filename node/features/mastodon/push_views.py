"""Push subscriptions and push messages as apps expect them."""

from base64 import urlsafe_b64encode
from typing import Any, Final

import msgspec

from node.features.accounts import push_subscription_commands
from node.features.mastodon.notification_reads import TYPE_OF
from node.features.notifications.push_news import News
from node.features.notifications.push_texts import Content
from node.runtime import api_key_format
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.people import user_views
from node.social.session_details import PushSubscription
from storage.rows import Reader

ALERTS: Final = (
    *("mention", "status", "reblog", "follow", "follow_request", "favourite", "poll", "update"),
    *("admin.sign_up", "admin.report"),
)
NEVER_SENT: Final = ("update", "admin.sign_up", "admin.report")  # shown as off; apps ask for them by default
POLICIES: Final = ("all", "followed", "follower", "none")
ID_LIMIT: Final = 2**31 - 1  # apps read the id as a number of 32 bits
BODY_MAX: Final = 140  # characters


def require_subscription(rows: Reader, user: int, token: int) -> PushSubscription:
    device = push_subscription_commands.find(rows, user, token)
    if device is None or device.app is None:
        raise Problem("not_found", "this app has no push subscription")
    return device


def view_subscription(rows: Reader, user: int, token: int) -> dict[str, Any]:
    device = require_subscription(rows, user, token)
    assert device.app is not None
    return {
        "id": token % ID_LIMIT + 1,
        "endpoint": device.endpoint,
        "standard": device.app.is_standard,
        "alerts": {alert: alert in device.app.alerts and alert not in NEVER_SENT for alert in ALERTS},
        "policy": device.app.policy,
        "server_key": urlsafe_b64encode(push_subscription_commands.public_key(rows)).decode(),
    }


def push_payload(
    node: Node, rows: Reader, user: int, token: int, device: PushSubscription, news: News, content: Content
) -> bytes | None:
    """Return the message for an app; None if its user has not asked for it."""
    assert device.app is not None
    alert, policy = TYPE_OF.get(news.kind), device.app.policy
    senders = user_views(rows, [news.by], user, node.avatar_url, lists=False)
    if alert not in device.app.alerts or not senders:
        return None
    if not {"all": True, "followed": senders[0].followed_by_me, "follower": senders[0].follows_me}.get(
        policy
    ):
        return None
    return msgspec.json.encode(
        {
            "access_token": api_key_format.key_text(node.signer, user, token),
            "preferred_locale": device.language,
            "notification_id": news.place,
            "notification_type": alert,
            "icon": content.icon
            if "://" in content.icon
            else node.urls.own + (content.icon or "/favicon.ico"),
            "title": content.title,
            "body": content.body[:BODY_MAX],
        }
    )
