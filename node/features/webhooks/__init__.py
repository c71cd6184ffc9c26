"""Webhooks: sends the records of a topic to addresses that users have registered.

| module | what it does |
|---|---|
| `signing.py` | secrets and signatures, as Standard Webhooks describes them |
| `messages.py` | what a receiver gets for a record |
| `schedule.py` | decides which record is sent next, and when another attempt is made |
| `sending.py` | sends one message |
| `delivery.py` | follows the topic for one webhook, and sends its records |
| `stream_watch.py` | finds the webhooks that an event of the network may concern |
| `runner.py` | the webhooks of the partitions that this node leads |

The rows are in `node/features/webhooks/commands.py`.
"""
