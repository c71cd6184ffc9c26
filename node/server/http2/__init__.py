"""HTTP/2 (RFC 9113), from the socket to the endpoint.

    socket ▶ connection.py ▶ frames.py ▶ header_blocks.py, request_heads.py, stream_states.py
                  ▼
             exchange.py, run by a worker (`node/server/workers.py`) ▶ endpoint, or Quart for what is rare

`frames.py` and the modules to its right are pure.

The package `h2` takes longer for one request than the node needs to answer it. The tests compare this code
with it.
"""
