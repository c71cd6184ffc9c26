"""Runs the application for a WebSocket that Hypercorn serves."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final

import trio
from hypercorn.config import Config
from hypercorn.trio.task_group import TaskGroup, _handle
from hypercorn.typing import AppWrapper

QUEUED_EVENTS_MAX: Final = 1  # for the application, in addition to its own buffer

Send = Callable[[Any], Awaitable[None]]


class AppTasks(TaskGroup):
    """Unlike in Hypercorn's class, events for an application that has ended are discarded; they would wait
    forever in a queue that nobody reads."""

    async def spawn_app(self, app: AppWrapper, config: Config, scope: Any, send: Send) -> Send:
        to_app, from_client = trio.open_memory_channel[Any](QUEUED_EVENTS_MAX)

        async def receive() -> Any:
            try:
                return await from_client.receive()
            except trio.EndOfChannel:
                return {"type": "http.disconnect"}

        async def answer() -> None:
            with from_client:
                await _handle(
                    app, config, scope, receive, send, trio.to_thread.run_sync, trio.from_thread.run
                )

        async def put(event: Any) -> None:
            if event["type"] == "http.disconnect":
                # The application's last send may cause this event, so it must not wait for the queue.
                return to_app.close()
            with suppress(trio.BrokenResourceError, trio.ClosedResourceError):  # it reads no more
                await to_app.send(event)

        assert self._nursery is not None
        self._nursery.start_soon(answer)
        return put
