"""Topics: an event log for developers.

A topic has one or more partitions, called *logs* in the code, because the data of the cluster has partitions,
too. A log is a sequence of records with dense offsets from 0. The key of a record selects the log, so records
with the same key stay in order.

    batches.py      how the records of a batch are encoded
    keyed.py        which log a key selects
    service.py      `Topics`, through which everything else reads and writes
    ownership.py    creates, changes and deletes topics for their owners
    log_page.py        reads pages of several partitions, from a position (positions.py) to records (views.py)
    streams.py      sends records to connected clients, as the events of event_text.py
    appends.py      appends the records of one request to several logs
    shared_appends.py  appends what several writers send to one log at the same time
    signals.py      wakes readers after a commit
    log_reader.py   reads segments and rows on any node
    segments.py     the file format of segments, which have the older records
    keeper.py       the leader's part: segments, retention, compaction
    file_expiry.py  deletes the files that records refer to, at their time
    group_reader.py reads what a member of a consumer group has; group_sweeper.py removes silent members
    queue_taker.py  takes records from work queues
    group_views.py  groups with their lag, as the API shows them; group_lag.py measures those of all accounts

The rows and commands are in `node/social/topics/`.
"""
