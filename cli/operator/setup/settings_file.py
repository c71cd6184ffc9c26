"""Changes the TOML file of settings, and keeps its other values and its comments."""

import tempfile
from pathlib import Path
from typing import Any

import tomlkit
from tomlkit.exceptions import TOMLKitError

from cli.client.output import USAGE, fail
from node.runtime.settings import Settings, SettingsError
from node.runtime.settings_sources import DEFAULTS, load, parse_flags
from node.runtime.text_input import NotText, decode
from storage import presence


class SettingsFile:
    """The file as it will be. Nothing here writes it."""

    def __init__(self, path: Path) -> None:
        self.path = path
        try:
            self.before = decode(path.read_bytes()).replace("\r\n", "\n") if presence.exists(path) else ""
            self._document: Any = tomlkit.parse(self.before)
        except (TOMLKitError, NotText) as error:
            fail(f"{path} is not TOML: {error}", USAGE)
        if strays := [name for name, table in self._document.items() if not isinstance(table, dict)]:
            fail(f"{path}: {strays[0]} is outside of a section such as [http]", USAGE)
        self._earlier = self._document.unwrap()
        self.changed: set[str] = set()
        self.named: set[str] = set()  # by an option of this run, even if the value stays

    def earlier(self, key: str) -> Any:
        """Return the value from before this run."""
        section, _, name = key.partition(".")
        return self._earlier.get(section, {}).get(name, DEFAULTS[key])

    def had(self, key: str) -> bool:
        """Return whether the file had the setting before this run."""
        section, _, name = key.partition(".")
        return name in self._earlier.get(section, {})

    def set_default(self, key: str, value: Any) -> None:
        """Set a value, unless the operator has chosen one."""
        section, _, name = key.partition(".")
        if name not in self._document.get(section, {}):
            self[key] = value

    def __getitem__(self, key: str) -> Any:
        section, _, name = key.partition(".")
        return self._document.unwrap().get(section, {}).get(name, DEFAULTS[key])

    def __setitem__(self, key: str, value: Any) -> None:
        section, _, name = key.partition(".")
        # A port or host that equals the default still counts, because a domain changes these defaults.
        is_written = name in self._document.get(section, {})
        if value == self[key] and (is_written or (value == "" and section != "http")):
            return
        if section not in self._document:
            self._document[section] = tomlkit.table()
        self._document[section][name] = value
        self.changed.add(key)

    def set_flags(self, flags: tuple[str, ...]) -> None:
        """Apply `KEY=VALUE` flags, whose values get the types of their settings."""
        try:
            for key, value in parse_flags(flags).items():
                self[key] = list(value) if isinstance(value, tuple) else value
                self.named.add(key)
        except SettingsError as error:
            fail(str(error), USAGE)

    @property
    def text(self) -> str:
        return tomlkit.dumps(self._document)

    def checked(self, *flags: str) -> Settings:
        """Return the settings that the service would have. Exits if a node could not start with them."""
        with tempfile.NamedTemporaryFile("w", encoding="utf-8") as draft:
            draft.write(self.text)
            draft.flush()
            try:
                return load(flags=flags, config=Path(draft.name), environment={})
            except SettingsError as error:
                message = str(error)
                if message.partition(":")[0] in self.changed:  # The value is an answer, not yet in the file.
                    message = message.replace(f" (from {draft.name})", "")
                fail(message.replace(draft.name, str(self.path)), USAGE)
