"""Loads federation when it is first turned on, so that other sites do not pay for it at their start."""

from importlib import import_module
from io import FileIO
from typing import TYPE_CHECKING, Final

import trio

from cluster.members.meta_rows import SettingKey
from cluster.partition.keys import META_PARTITION
from node.features.installation import App
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.remote_lookup import RemoteLookup, Resolved
from node.runtime.site_settings import OFF
from node.social.photo_sizes import RemoteName

if TYPE_CHECKING:
    from node.features.federation.service import Federation

SERVICE: Final = "node.features.federation.service"


class Activation(RemoteLookup):
    def __init__(self, app: App) -> None:
        self._app = app
        self._federation: Federation | None = None
        self._settings_changed = trio.Event()
        app.node.engine.on_rows(lambda _: self._settings_changed.set(), SettingKey.KIND)
        app.node.engine.on_installed(lambda _: self._settings_changed.set())

    @property
    def is_on(self) -> bool:
        return self._app.node.site.view().federation != OFF

    async def require_on(self) -> Federation:
        """Raises Problem not_found while federation is off."""
        if not self.is_on:
            raise Problem("not_found", "this site does not federate")
        return await self.load()

    async def load(self) -> Federation:
        if self._federation is None:
            module = await trio.to_thread.run_sync(import_module, SERVICE)
            self._federation = self._federation or module.Federation(self._app)
        return self._federation

    async def run(self) -> None:
        """A site that has federated keeps the tasks, because its remote rows must be hidden and expire."""
        while not self._app.node.site.view().federation_url:
            await self._settings_changed.wait()
            self._settings_changed = trio.Event()
            await self._app.node.database.visible(META_PARTITION)
        await (await self.load()).run()

    async def resolve(self, caller: Caller, text: str) -> Resolved:
        return await (await self.load()).lookups.resolve(caller, text) if self.is_on else Resolved()

    async def open_file(self, name: RemoteName) -> FileIO:
        if not self.is_on:
            raise Problem("not_found")
        return await (await self.load()).media.open(name)

    async def fill(self, caller: Caller, *, user: int = 0, post: int = 0) -> None:
        if self.is_on:
            await (await self.load()).lookups.fill(caller, user=user, post=post)

    async def keep(self, caller: Caller, post: int) -> None:
        if self.is_on:
            await (await self.load()).upkeep.keep(caller, post)
