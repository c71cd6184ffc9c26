"""Shows the terms of the certificate authority, and asks the operator to accept them."""

import sys
from pathlib import Path
from typing import Final

import click
from msgspec.structs import replace

from cli.client.output import note, printable
from node.runtime.settings import Settings, SettingsError
from storage import presence

ACCEPTED: Final = "keys/acme.accepted"  # in the data directory: the CA whose terms were accepted


def with_accepted_terms(settings: Settings, data: Path, *, is_member: bool) -> Settings:
    """Return the settings with the operator's answer, which is needed once for each CA. A member of a
    cluster is not asked, because the cluster may have an account. Raises SettingsError for a refusal."""
    acme, marker = settings.acme, data / ACCEPTED
    if not acme.domain or acme.agree_terms:
        return settings
    if not (presence.is_file(marker) and marker.read_text(errors="replace") == acme.directory_url):
        if is_member:
            return settings
        from node.features.certificates.authority import OrderFailed, terms_url

        try:
            terms = printable(terms_url(acme))
        except OrderFailed as error:
            note(f"the CA's terms cannot be shown: {error}")
            return settings
        question = (
            f"The certificate for {acme.domain} comes from a CA with these terms:\n  {terms}\nAccept them?"
        )
        if terms and not (sys.stdin.isatty() and click.confirm(question, err=True)):
            raise SettingsError(f"read the CA's terms at {terms}, and accept them with --agree-terms")
    return replace(settings, acme=replace(acme, agree_terms=True))


def remember_terms(settings: Settings, data: Path) -> None:
    """Note in the data directory of a running node that the terms were accepted."""
    if settings.acme.domain and settings.acme.agree_terms:
        try:
            (data / ACCEPTED).write_text(settings.acme.directory_url)
        except OSError as error:
            note(f"the next start asks for the CA's terms again: {error}")
