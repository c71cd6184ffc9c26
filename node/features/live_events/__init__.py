"""Live events: what happens on any node reaches the clients that have `GET /v1/events` open on this one.

Every node applies all commands, so it also has all change streams, and needs no messages from others. It
turns their records into events for those connected users who may see them at that moment.

**To add an event type**, write an `EventType` (`event_types.py`) and add it to `event_types.py` and
its name to `event_source.js`. It consists of

| field | meaning |
|---|---|
| `name` | the name that clients subscribe to, such as `like` |
| `change` | the type of the record that causes it (`node/social/changes.py`) |
| `recipients` | a function (rows, record) → ids of users, or `FollowersOf(author)` |
| `content` | a function (view, record, recipient) → what is sent as JSON; None if they may not see it |

`content` runs when the event is delivered, also to a client that was away, so it must check everything again
with `visibility.py` and read the present rows. `social_events.py` has examples. In the web app, modules get
the events with `listen(name, handler)` of `events.js`.

| module | what it does |
|---|---|
| `event_types.py`, `event_types.py`, `social_events.py`, … | the types |
| `post_counts.py` | the numbers of likes and comments on open pages |
| `positions.py` | the ids of events, with which any node continues where another one stopped |
| `recent_events.py` | the last minutes, for clients that come back soon |
| `service.py` | follows the change streams and delivers events |
| `missed_events.py` | finds older events in the change streams |
| `server/event_streams.py` | the open streams, without a task for each |
"""
