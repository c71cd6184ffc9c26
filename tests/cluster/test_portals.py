"""Only tasks that may read absent partitions pay for a portal."""

import greenback
import trio

from cluster.portals import call_with_portal, open_portals, without_portal


async def test_marked_tasks_and_handlers_have_no_portal():
    portals = {}

    async def reader(name):
        portals[name] = greenback.has_portal()

    @without_portal
    async def marked(name):
        await reader(name)

    @without_portal
    async def serve():
        await call_with_portal(reader, "handler")
        await call_with_portal(marked, "marked handler")

    open_portals()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(reader, "task")
        nursery.start_soon(marked, "marked task")
        nursery.start_soon(serve)
    assert portals == {"task": True, "handler": True, "marked task": False, "marked handler": False}
