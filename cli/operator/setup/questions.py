"""The questions of setup. Each is asked only on a terminal, and only if no flag has answered it."""

import os
import re
import secrets
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO, Final

import click

from cli.client.output import USAGE, fail, note
from cli.client.secret_input import ask
from cli.operator.setup.recipients import MAIL_SECRETS, is_carried_over
from cli.operator.setup.settings_file import SettingsFile
from storage import presence

NONE: Final = "none"  # the answer that removes a value, because an empty one keeps it
PASSPHRASE_BYTES: Final = 24
SMTPS_PORT: Final = 465
TYPED_SECRETS: Final = {  # setting → the secret's name, and the option that gives it
    "mail.password_file": ("mail password", "--mail-password-file"),
    "backup.passphrase_file": ("passphrase of the backups", "--backup-passphrase-file"),
}


@dataclass
class Interview:
    """Puts answers into the settings, and collects the secrets to be written into `secrets_folder`."""

    file: SettingsFile
    secrets_folder: Path
    is_interactive: bool
    secrets: dict[Path, str] = field(default_factory=dict)
    new_passphrase: str = ""

    def answer(self, question: str, given: str | None, current: str) -> str:
        if given is None and self.is_interactive:
            given = click.prompt(question, default=current or NONE, err=True)
        text = current if given is None else given.strip()
        return "" if text.lower() == NONE else text

    def domain(self, given: str | None) -> None:
        text = self.answer("Domain, such as photos.example.org", given, self.file["acme.domain"])
        self.file["acme.domain"] = text.lower().removeprefix("https://").rstrip("/.")

    def mail(
        self, server: str | None, user: str | None, sender: str | None, password: BinaryIO | None
    ) -> None:
        file = self.file
        host = f"[{file['mail.host']}]" if ":" in file["mail.host"] else file["mail.host"]
        current = host and f"{host}:{file['mail.port']}"
        if server or user:
            file.named.add("mail.host")
        server = self.answer("Mail server, as HOST:PORT", server, current)
        if not server:
            if user or sender or password:
                raise click.UsageError("the other options for mail need --mail-server")
            file["mail.host"] = ""
            return
        if server != current:
            self._mail_server(server)
        file["mail.user"] = user = self.answer("User at the mail server", user, file["mail.user"])
        usual_sender = file["mail.sender"] or (user if "@" in user else "")
        file["mail.sender"] = self.answer("Sender of the mails", sender, usual_sender)
        if password:
            file.named.add("mail.password_file")
        for key in MAIL_SECRETS:
            if is_carried_over(file, key):
                note(f"The secret in {file[key]} is for another mail server or user, so it is not used.")
                file[key] = ""
        if password or (user and not any(file[key] for key in MAIL_SECRETS)):
            self.ask_secret("mail.password_file", password)
            file["mail.oauth_file"] = ""

    def _mail_server(self, server: str) -> None:
        parts = re.fullmatch(r"([\w.-]+|\[[0-9a-fA-F:]+\])(?::([0-9]{1,5}))?", server)
        if not parts:
            raise click.UsageError(
                f"{server!r}: write the mail server as HOST:PORT, such as smtp.example.org:587"
            )
        self.file["mail.host"] = parts[1].strip("[]")
        if parts[2] and int(parts[2]) != self.file["mail.port"]:
            if "mail.security" not in self.file.changed and SMTPS_PORT in (
                int(parts[2]),
                self.file["mail.port"],
            ):
                self.file["mail.security"] = "tls" if int(parts[2]) == SMTPS_PORT else "starttls"
            self.file["mail.port"] = int(parts[2])

    def backups(
        self, given: str | None, passphrase: BinaryIO | None, key_file: str | None, region: str | None
    ) -> None:
        folder = self.answer(
            "Folder for backups, best on another disk, or a bucket's URL",
            given,
            self.file["backup.destination"],
        )
        is_bucket = "://" in folder
        if not is_bucket and (key_file or region):
            raise click.UsageError("--backup-key-file and --backup-region need a bucket's URL in --backups")
        self.file["backup.destination"] = folder if is_bucket else folder and str(absolute(folder))
        has_backups = is_bucket and self._bucket(folder, key_file, region)
        key = "backup.passphrase_file"
        if passphrase:
            self.file.named.add(key)
            self.ask_secret(key, passphrase)
        elif folder and not self.file[key]:
            if presence.exists(kept := self._path(key)):
                self.file[key] = str(kept)
            elif has_backups if is_bucket else presence.exists(absolute(folder) / "keys.json"):
                self.ask_secret(key)
            else:
                self.new_passphrase = secrets.token_urlsafe(PASSPHRASE_BYTES)
                self._keep(key, self.new_passphrase)

    def _bucket(self, url: str, key_file: str | None, region: str | None) -> bool:
        """Ask for the key and the region, and try them. Returns whether the bucket has backups."""
        from node.buckets.signature import read_key
        from node.operations.backups.backup_format import FAILURES
        from node.operations.backups.backup_keys import has_key
        from node.operations.backups.bucket_access import (
            SHARED_BUCKET,
            Access,
            access_to,
            locate,
            shares_bucket,
        )
        from node.runtime.settings import SettingsError

        file, setting = self.file, "backup.bucket_key_file"
        if key_file:
            file.named.add(setting)
        if is_carried_over(file, setting):
            note(f"The key in {file[setting]} is for another host, so it is not used.")
            file[setting] = ""
        key_file = self.answer("File with the id and the secret of its key", key_file, file[setting])
        file["backup.bucket_region"] = self.answer("Its region", region, file["backup.bucket_region"])
        settings = file.checked("backup.destination=")  # They are valid before there is a passphrase.
        try:
            key = read_key(str(absolute(key_file))) if key_file else None
            if key and key_file != file[setting]:
                self._keep(setting, f"{key.id}\n{key.secret}")
            access = access_to(url, settings, Access(key))
            if access.key is None:
                fail("a bucket for backups needs --backup-key-file", USAGE)
            if shares_bucket(url, settings):
                note(f"warning: {SHARED_BUCKET}")
            return has_key(locate(url, access, is_abandoned=None))
        except SettingsError as error:
            fail(str(error), USAGE)
        except FAILURES as error:
            fail(str(error))

    def terms(self, agrees: bool, is_dry: bool) -> None:
        """Show the CA's terms, and record that they are accepted. Those of another CA are accepted anew."""
        acme = self.file.checked().acme
        changed = self.file.changed
        if not acme.domain or (acme.agree_terms and not changed & {"acme.directory_url", "acme.agree_terms"}):
            return
        # Imported here because the ACME library is slow to load.
        from node.features.certificates.authority import OrderFailed, terms_url

        try:
            url = terms_url(acme)
        except OrderFailed as error:
            fail(str(error))
        if url:
            note(f"The certificate authority's terms of service: {url}")
            if not (agrees or is_dry or (acme.agree_terms and "acme.agree_terms" in changed)):
                if not self.is_interactive:
                    fail("read the terms, and accept them with --agree-terms", USAGE)
                click.confirm("Do you accept them?", abort=True, err=True)
        self.file["acme.agree_terms"] = True

    def ask_secret(self, key: str, given: BinaryIO | None = None) -> None:
        self._keep(key, ask(*TYPED_SECRETS[key], given, confirm=False))

    def _path(self, key: str) -> Path:
        return self.secrets_folder / key.removesuffix("_file").replace(".", "-")

    def _keep(self, key: str, secret: str) -> None:
        self.secrets[self._path(key)] = secret + "\n"
        self.file[key] = str(self._path(key))


def absolute(path: str | Path) -> Path:
    return Path(os.path.abspath(os.path.expanduser(path)))
