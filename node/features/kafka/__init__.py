"""The protocol of Apache Kafka in front of topics, for programs that speak it already.

    wire.py, messages.py    the codec, and the messages with their versions
    scram.py, sign_in.py    how clients sign in with an API key
    connection.py           the requests of one client, which overlap
    memory.py               how much memory all clients together may use
    brokers.py              which nodes clients can connect to, and who leads a partition
    handlers.py             which function answers a request:
      topics.py               names, partitions and leaders; creating and deleting topics
      producing.py            appending batches
      fetching.py             reading batches, and offsets by time; `stored_batches.py` converts them
      groups.py, offsets.py   members of groups, and what they have committed
    listener.py             accepts connections

Everything is read and written through `topics/service.py`, so Kafka's clients and those of the API share
topics, groups and permissions.
"""
