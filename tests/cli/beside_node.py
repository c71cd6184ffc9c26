"""Runs a command in the process of a running node."""

import trio
from click.testing import CliRunner
from structlog.testing import capture_logs


async def invoke(command, arguments):
    """Return click's result. The node's log is left out, because it would get into the command's output."""
    with capture_logs():
        return await trio.to_thread.run_sync(CliRunner().invoke, command, arguments)
