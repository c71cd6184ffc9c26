"""Installs the routes of topics, their streams, and the tasks that keep logs, groups and files."""

from functools import partial

from node.blobs.opening import open_for_task
from node.blobs.receiver import UploadReceiver
from node.features.installation import App
from node.features.live_events.service import LiveEvents
from node.features.topics import admin_api, api, files_api, groups_api, queues_api, reads_api, writes_api
from node.features.topics.appends import BackgroundAppends
from node.features.topics.group_sweeper import sweep_groups
from node.features.topics.keeper import LogKeeper
from node.features.topics.log_reader import FileMissing
from node.features.topics.queue_taker import QueueTaker
from node.features.topics.service import Topics
from node.features.topics.state.files import ExpireTopicFiles, next_expiry_ms
from node.features.topics.streams import TopicStreams
from node.runtime.site_settings import MEMBERS


def install(app: App) -> None:
    node, database, events = app.node, app.node.database, app.node.get(LiveEvents)
    topics = Topics(database, node.partition_of_name, lambda: node.site.view().readers != MEMBERS)
    topics.logs.open_file = partial(open_for_task, node, FileMissing)
    appends = BackgroundAppends(topics)
    streams = TopicStreams(topics, database, events.has_room_beside)
    app.add(topics, appends, streams, QueueTaker(topics, database))
    node.engine.on_rows(topics.signals.rows_changed)
    node.engine.on_changes(topics.signals.changed)
    database.holdings.row_listeners.add(topics.signals.rows_changed)
    database.holdings.change_listeners.append(topics.signals.changed)
    database.holdings.reset_listeners.append(lambda _: topics.signals.wake_all())
    app.starts.append(topics.shared_appends.run)
    app.run(appends.run)
    app.run(streams.run, node.stopping, node.settings.http.ready_delay_s)
    app.run(topics.signals.wake_at, node.stopping)
    app.run(topics.counter.run, app.partitions)
    app.run(sweep_groups, database, app.partitions)
    app.lead(LogKeeper(database, node.get(UploadReceiver), topics.logs))
    app.when_due(next_expiry_ms, ExpireTopicFiles(), every_s=2, event="topic_files_expired")
    app.serve(
        admin_api.routes,
        api.routes,
        files_api.routes,
        groups_api.routes,
        queues_api.routes,
        reads_api.routes,
        writes_api.routes,
    )
