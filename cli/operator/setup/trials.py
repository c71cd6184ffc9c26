"""Tries the secrets that a run of setup concerns, before anything is written.

A secret that is refused is asked for again, or ends the run. One that cannot be tried replaces no other.
Libraries are imported by the trials that need them, because they are slow to load.
"""

import os
import sys
from collections.abc import Callable
from contextlib import ExitStack, aclosing, closing
from functools import partial
from itertools import count
from pathlib import Path
from secrets import token_hex
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Final

from cli.client.output import fail, note
from cli.operator.setup.questions import TYPED_SECRETS, Interview, absolute
from cli.operator.setup.recipients import MAIL_SECRETS
from node.runtime.memory_file import memory_file
from node.runtime.settings import FROM_ACME, Settings, SettingsError
from node.runtime.settings_sources import FILE_SETTINGS
from node.runtime.text_input import NotText, decode, first_line
from storage import presence
from storage.missing_disks import probably_unmounted

if TYPE_CHECKING:
    from node.buckets.client import Bucket

ATTEMPTS_MAX: Final = 3  # at a secret that is typed
PASSPHRASE: Final = "backup.passphrase_file"


class SecretRefused(Exception):
    """The secret is wrong."""


class Untried(Exception):
    """Nobody has confirmed the secret."""


def try_secrets(interview: Interview, *, is_dry: bool) -> None:
    """Exit if a secret must not be written. A dry run only reads buckets."""
    file = interview.file
    used = file.earlier(PASSPHRASE) and file.earlier("backup.destination")
    trials: dict[tuple[str, ...], Callable[[Settings], None]] = {  # by the settings that they depend on
        (*MAIL_SECRETS, "mail.host", "mail.port", "mail.user", "mail.security"): _mail,
        ("backup.bucket_key_file", "backup.destination", "backup.bucket_region"): partial(_backups, is_dry),
        (PASSPHRASE, "backup.destination"): partial(_passphrase, used),
        ("storage.bucket_key_file", "storage.bucket_url", "storage.bucket_region"): partial(_photos, is_dry),
        ("storage.old_bucket_key_file", "storage.old_bucket_url", "storage.old_bucket_region"): _old_photos,
        ("http.purge_header_file", "http.media_url", "http.purge_url"): _cdn,
        ("acme.eab_key_file",): _binding,
        ("http.tls_key", "http.tls_cert"): partial(_certificate, "http"),
        ("kafka.tls_key", "kafka.tls_cert"): partial(_certificate, "kafka"),
    }
    for keys, trial in trials.items():
        is_new = any(
            key in file.named or file[key] != file.earlier(key) or Path(str(file[key])) in interview.secrets
            for key in keys
        )
        # A password that has never worked, or that has expired, is asked for again.
        if is_new or (trial is _mail and interview.is_interactive):
            _try(interview, [key for key in keys if key in FILE_SETTINGS], trial)


def _try(interview: Interview, keys: list[str], trial: Callable[[Settings], None]) -> None:
    file = interview.file
    key = next((key for key in keys if file[key]), keys[0])
    for attempt in range(1, ATTEMPTS_MAX + 1):
        try:
            with ExitStack() as stack:
                return trial(_draft(interview, stack))
        except SecretRefused as error:
            can_ask = key in TYPED_SECRETS and file.named.isdisjoint(keys) and sys.stdin.isatty()
            if not can_ask or attempt == ATTEMPTS_MAX:
                fail(f"{key}: {error}. Nothing was changed")
            note(str(error))
            interview.ask_secret(key)
        except Untried as error:
            if any(_is_replaced(interview, other) for other in keys):
                fail(
                    f"{key} cannot be tried: {error}. Nothing was changed; to replace the present secret "
                    "all the same, add --no-trials"
                )
            return note(f"warning: {key} cannot be tried: {error}")


def keep_earlier_passphrase(interview: Interview) -> None:
    """Keep a passphrase that is overwritten, because backups elsewhere may have no other."""
    path = Path(interview.file[PASSPHRASE])
    if path in interview.secrets and _differs(path, interview.secrets[path]):
        kept = next(name for number in count(1) if not presence.exists(name := Path(f"{path}.{number}")))
        interview.secrets = {kept: decode(path.read_bytes()), **interview.secrets}
        note(f"The earlier passphrase stays in {kept}, for the backups that were made with it.")


def _is_replaced(interview: Interview, key: str) -> bool:
    """Return whether the setting had a secret that this run replaces."""
    before, now = absolute(interview.file.earlier(key)), absolute(interview.file[key])
    if now in interview.secrets:
        return _differs(before, interview.secrets[now])
    return presence.is_file(before) and now != before


def _differs(path: Path, secret: str) -> bool:
    """Return whether there is a file with another secret."""
    try:
        return presence.is_file(path) and decode(path.read_bytes()).splitlines() != secret.splitlines()
    except NotText:
        return False


def _draft(interview: Interview, stack: ExitStack) -> Settings:
    """Return the new settings, with the secrets that are not written yet in memory."""
    flags = []
    for key in FILE_SETTINGS:
        if secret := interview.secrets.get(Path(interview.file[key])):
            draft = stack.enter_context(os.fdopen(memory_file("heliograph-secret"), "wb", buffering=0))
            draft.write(secret.encode())
            flags.append(f"{key}=/proc/self/fd/{draft.fileno()}")
    return interview.file.checked(*flags)


def _mail(settings: Settings) -> None:
    """Sign in, and send nothing."""
    from node.features.mail.oauth import AccessTokens
    from node.features.mail.smtp import SignInRefused, Undeliverable, deliver

    mail = settings.mail
    if not mail.host or not (mail.user or mail.oauth_file):
        return
    try:
        with TemporaryDirectory() as keys:
            deliver(mail, None, AccessTokens(Path(mail.oauth_file), Path(keys)) if mail.oauth_file else None)
    except SignInRefused as error:
        raise SecretRefused(error) from None
    except Undeliverable as error:
        raise Untried(error) from None


def _passphrase(used: str, settings: Settings) -> None:
    """`used`: the destination of the backups so far."""
    from node.operations.backups.backup_format import FAILURES
    from node.operations.backups.backup_keys import KeyLost, has_key, open_key
    from node.operations.backups.bucket_access import access_to, locate
    from node.operations.backups.seal import PASSPHRASE_MIN, WrongPassphrase

    destination = settings.backup.destination
    if not destination:
        return
    try:
        with open(settings.backup.passphrase_file, "rb") as file:
            passphrase = first_line(file)
        if len(passphrase) < PASSPHRASE_MIN:
            raise SecretRefused(f"the passphrase needs at least {PASSPHRASE_MIN} characters")
        location = locate(destination, access_to(destination, settings), is_abandoned=None)
        if has_key(location):
            open_key(location, passphrase)
        elif destination == used and isinstance(location, Path) and (point := probably_unmounted(location)):
            raise Untried(f"no disk is mounted at {point}")
    except WrongPassphrase:
        advice = "`heliograph backup passphrase` changes theirs"
        raise SecretRefused(f"the passphrase does not open the backups in {destination}; {advice}") from None
    except (*FAILURES, KeyLost, NotText) as error:
        raise Untried(error) from None


def _backups(is_dry: bool, settings: Settings) -> None:
    from node.operations.backups.bucket_access import access_to, is_url, locate
    from node.operations.backups.locations import PREFIX, BucketPath

    if is_url(url := settings.backup.destination):
        root = locate(url, access_to(url, settings), is_abandoned=None)
        assert isinstance(root, BucketPath)
        _use(root.bucket, PREFIX, writes=not is_dry)


def _photos(is_dry: bool, settings: Settings) -> None:
    storage = settings.storage
    if storage.bucket_url:
        _use(_bucket(storage.bucket_url, storage.bucket_region, storage.bucket_key_file), writes=not is_dry)


def _old_photos(settings: Settings) -> None:
    storage = settings.storage
    if storage.old_bucket_url:
        key_file = storage.old_bucket_key_file or storage.bucket_key_file
        _use(_bucket(storage.old_bucket_url, storage.old_bucket_region or storage.bucket_region, key_file))


def _bucket(url: str, region: str, key_file: str) -> Bucket:
    from node.buckets.client import Bucket
    from node.buckets.signature import read_key

    try:
        return Bucket(url, region, read_key(key_file))
    except SettingsError as error:  # No node would start.
        raise SecretRefused(error) from None


def _use(bucket: Bucket, prefix: str = "", *, writes: bool = False) -> None:
    from node.buckets.check import CHECKS
    from node.buckets.errors import BucketError

    name = f"{prefix}{CHECKS}/{token_hex(16)}"
    try:
        with closing(bucket):
            list(bucket.list(name))
            if writes:
                bucket.put(name, b"setup")
                bucket.delete(name)
    except BucketError as error:
        raise (SecretRefused if error.cause in ("refused", "no_bucket") else Untried)(error) from None


def _cdn(settings: Settings) -> None:
    """Purge a file that does not exist."""
    import trio

    from node.features.cdn.purge_client import NotPurged, PurgeClient, PurgeRefused

    async def purge() -> None:
        async with aclosing(PurgeClient(settings.http)) as client:
            await client.purge([f"{settings.http.files_url}{'0' * 64}.jpg"])

    try:
        if settings.http.media_url and settings.http.purge_header_file:
            trio.run(purge)
    except NotPurged as error:
        raise (SecretRefused if isinstance(error, PurgeRefused) else Untried)(error) from None


def _binding(settings: Settings) -> None:
    """Only read the key, because many CAs accept one only once."""
    from node.features.certificates.authority import OrderFailed, binding_key

    try:
        if settings.acme.eab_key_file:
            binding_key(settings.acme.eab_key_file)
    except OrderFailed as error:
        raise Untried(error) from None


def _certificate(section: str, settings: Settings) -> None:
    from node.server.certificate import CertificateFiles

    listener = settings.http if section == "http" else settings.kafka
    try:
        if listener.tls_cert not in ("", FROM_ACME):
            CertificateFiles(section, listener.tls_cert, listener.tls_key)
    except SettingsError as error:
        raise Untried(error) from None
