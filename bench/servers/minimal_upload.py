"""A minimal upload server, with which uploads to a node are compared.

It receives, writes and syncs a body, and responds. It computes no hash and checks nothing, so its rate is the
maximum for a loop in trio on this machine.
"""

import os
import sys
from pathlib import Path
from typing import Final

import msgspec
import trio

from bench.servers.server_process import report_port, wait_for_end_of_input

RECEIVE_BYTES: Final = 256 << 10
RESPONSE: Final = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n"


class ServerConfig(msgspec.Struct, frozen=True):
    folder: str


async def _serve(config: ServerConfig) -> None:
    numbers = iter(range(1 << 60))

    async def connection(stream: trio.SocketStream) -> None:
        data = b""
        while True:
            while (end := data.find(b"\r\n\r\n")) < 0:
                received = await stream.receive_some(RECEIVE_BYTES)
                if not received:
                    return
                data += received
            at = data.index(b"content-length: ") + 16
            left = int(data[at : data.index(b"\r\n", at)])
            data = data[end + 4 :]
            path = Path(config.folder) / f"{next(numbers)}"
            file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
            while True:
                os.write(file, data)
                left -= len(data)
                if not left:
                    break
                data = await stream.receive_some(min(left, RECEIVE_BYTES))
            await trio.to_thread.run_sync(os.fsync, file)
            os.close(file)
            data = b""
            await stream.send_all(RESPONSE)

    async with trio.open_nursery() as nursery:
        listeners = await nursery.start(
            lambda task_status: trio.serve_tcp(connection, 0, host="127.0.0.1", task_status=task_status)
        )
        report_port(listeners[0].socket.getsockname()[1])
        await wait_for_end_of_input()
        nursery.cancel_scope.cancel()


if __name__ == "__main__":
    trio.run(_serve, msgspec.json.decode(sys.argv[1], type=ServerConfig))
