"""Creates and connects the services that tell others what happens: live events, push notifications, topics,
webhooks and booking."""

from collections.abc import Callable
from typing import NamedTuple

from cluster.replication.engine import Engine
from node.auth.tokens import Signer, derive, event_secret, webhook_secret
from node.booking.service import BookingService
from node.database import Database
from node.events.live_events import LiveEvents
from node.feeds.rendering import Renderer
from node.guarded_client import GuardedClient
from node.mail.mailer import Mailer
from node.membership.cluster_admin import ClusterAdmin
from node.push.sender import PushSender
from node.push.vapid import Vapid, contact_of
from node.settings import Settings
from node.site import MEMBERS, Site
from node.topics.appends import BackgroundAppends
from node.topics.network import network_topics
from node.topics.service import Topics
from node.topics.streams import TopicStreams
from node.webhooks.runner import WebhookRunner
from node.webhooks.sending import CONNECTIONS_MAX, MessageSender


class EventServices(NamedTuple):
    """The services of this group. `Services` has them too, under the same names."""

    live_events: LiveEvents
    push: PushSender
    topics: Topics
    topic_appends: BackgroundAppends
    topic_streams: TopicStreams
    webhooks: WebhookRunner
    booking: BookingService


def make_event_services(
    settings: Settings,
    engine: Engine,
    database: Database,
    renderer: Renderer,
    site: Site,
    mail: Mailer,
    signer: Signer,
    cluster_admin: ClusterAdmin,
    secret: bytes,
    partition_of_name: Callable[[str], int],
    partitions: range,
) -> EventServices:
    live_events = LiveEvents(
        database.read,
        renderer.avatar_url,
        event_secret(secret),
        len(partitions),
        settings.http.event_streams_max,
        lambda: engine.level,
    )
    contact = contact_of(settings.mail.sender, settings.http.public_url)
    push = PushSender(
        database,
        GuardedClient(settings.outgoing.allowed_hosts),  # its own: slow push services delay nothing else
        Vapid(derive(secret, "push"), contact),
        site,
        renderer.avatar_url,
        partitions,
    )
    topics = Topics(database, partition_of_name, lambda: site.view().readers != MEMBERS)
    address = settings.http.public_url.rstrip("/")
    topics.built_in |= network_topics(database.read, lambda: address or cluster_admin.url, len(partitions))
    client = GuardedClient(settings.outgoing.allowed_hosts, connections_max=CONNECTIONS_MAX)
    sender = MessageSender(client, signer, webhook_secret(secret))
    services = EventServices(
        live_events=live_events,
        push=push,
        topics=topics,
        topic_appends=BackgroundAppends(topics),
        topic_streams=TopicStreams(topics, database, live_events.sockets, live_events.has_room_beside),
        webhooks=WebhookRunner(database, topics, sender, mail, partitions),
        booking=BookingService(database, signer, partitions),
    )
    _connect(services, engine)
    return services


def _connect(services: EventServices, engine: Engine) -> None:
    signals = services.topics.signals
    for service in (signals, services.booking, services.webhooks, services.push):
        engine.on_rows(service.rows_changed)
    for changed in (
        services.live_events.changed,
        services.push.changed,
        signals.changed,
        services.webhooks.changed,
    ):
        engine.on_changes(changed)
    for installed in (
        services.live_events.installed,
        services.booking.installed,
        services.webhooks.installed,
    ):
        engine.on_installed(installed)
