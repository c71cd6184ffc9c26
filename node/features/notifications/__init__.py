"""Web Push: notifications on phones and computers while the web app is closed.

A browser gives the site the address of a *push service* of its maker and a key. The site encrypts each
message with that key and sends it there; nobody needs an account at the push service.

| module | what it does |
|---|---|
| `push_encryption.py` | encrypts messages for a browser (RFC 8291) |
| `vapid.py` | the cluster's key, which identifies the site to push services (RFC 8292) |
| `push_news.py` | finds what is new for a device, when it is sent; pure |
| `push_texts.py` | what a device shows, in the user's language |
| `quiet_hours.py` | when the user wants no messages |
| `push_sender.py` | decides when messages are sent, and sends them (RFC 8030) |

There is no queue of messages. A device's row (`accounts/push_subscription_commands.py`) names the newest
notification that was sent, so everything else follows from the notifications themselves, at the moment at
which the message is made. Whatever was deleted, hidden or read until then is not in it.
"""
