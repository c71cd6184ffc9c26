"""Reader processes: they answer reads on the other cores.

The main process accepts all connections and gives some to readers. A reader looks at a request without taking
it from the socket. If it can answer it, it does; otherwise the main process continues with the connection as
if nothing had happened. Both hold the same socket, so the connections of a reader that dies are not lost.

| module | what it does |
|---|---|
| `supervisor.py` | in the main process: starts and replaces readers, and gives them connections |
| `scaling.py`, `busy_time.py`, `cores.py` | decide how many readers there should be |
| `process.py` | the reader process |
| `connection.py` | one connection in a reader |
| `reads.py` | the database and the feeds of a reader, which are as current as those of the main process |
| `shared_memory.py` | what a reader must know for each request |
| `shared_limit.py` | a rate limit that is counted once for all processes |
| `channel.py`, `messages.py` | messages and sockets between the main process and a reader |
"""
