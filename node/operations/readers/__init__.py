"""Reader processes: they answer reads on the other cores.

The main process accepts all connections and gives some to readers. A reader looks at a request without taking
it from the socket. If it can answer it, it does; otherwise the main process continues with the connection as
if nothing had happened. Both hold the same socket, so the connections of a reader that dies are not lost.

That is impossible with TLS: see `tls_connections.py`.
"""
