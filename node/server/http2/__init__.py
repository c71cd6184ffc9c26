"""HTTP/2 (RFC 9113), from the socket to the endpoint.

    socket ▶ connection.py ▶ frames.py ▶ header_blocks.py, request_heads.py     the last three are pure
                  ▼
             exchange.py, run by a worker (`node/server/workers.py`) ▶ endpoint, or Quart for what is rare

The package `h2` takes longer for one request than the node needs to answer it. The tests compare this code
with it.
"""
