"""Parses and checks the settings, once.

A value comes from the first of these that has it: `--set SECTION.KEY=VALUE`, the environment variable
`HELIOGRAPH_SECTION_KEY`, the TOML file of `--config`, the default.
"""

import os
import re
import tomllib
from collections.abc import Iterable, Mapping
from operator import attrgetter
from pathlib import Path
from typing import Annotated, Any, Literal, get_args, get_origin, get_type_hints

import msgspec
from msgspec import Meta, Struct

from node.runtime.settings import FROM_ACME, OWN_PATHS, Http, Settings, SettingsError
from node.runtime.text_input import NotText, decode

ENVIRONMENT_PREFIX = "HELIOGRAPH_"
DOMAIN_LENGTH_MAX = 253
_MEDIA_URL = re.compile(r"https?://([a-z0-9.-]+|\[[0-9a-f:]+\])(:[0-9]{1,5})?(/[\w.~-]*)*", re.ASCII)
_DOMAIN = re.compile(r"((?!-)[a-z0-9-]{1,63}(?<!-)\.)*[a-z][a-z0-9-]{0,62}(?<!-)")
_MAIL_SPECIAL = re.compile(r'[()\[\]\\,;:"\x00-\x1f\x7f]')
WITH_DOMAINS = ("mail.host", "mail.sender", "acme.email")  # their protocols know only ASCII
# Variables with the prefix that are not settings: the command line finds the node and the session with them.
# The password of the mail server must not be shown with the settings.
NOT_SETTINGS = frozenset(
    {
        *("HELIOGRAPH_URL", "HELIOGRAPH_HOME", "HELIOGRAPH_TOKEN", "HELIOGRAPH_DATA"),
        "HELIOGRAPH_MAIL_PASSWORD",
        "HELIOGRAPH_ROOT",
    }
)


class Row(Struct, frozen=True):
    """One line of `heliograph config show`."""

    key: str
    value: Any
    source: str
    default: Any
    meaning: str


SECTIONS: dict[str, type[Struct]] = {
    name: kind
    for name, kind in get_type_hints(Settings).items()
    if isinstance(kind, type) and name != "sources"
}
HINTS: dict[str, Any] = {
    f"{section}.{key}": hint
    for section, kind in SECTIONS.items()
    for key, hint in get_type_hints(kind, include_extras=True).items()
}
DEFAULTS: dict[str, Any] = {
    key: getattr(SECTIONS[key.partition(".")[0]](), key.partition(".")[2]) for key in HINTS
}


def _meaning(hint: Any) -> str:
    return next(
        note.description for note in get_args(hint)[1:] if isinstance(note, Meta) and note.description
    )


# The settings that name a file which the node reads. Their names or their descriptions say so.
FILE_SETTINGS = tuple(
    key for key, hint in HINTS.items() if key.endswith("_file") or _meaning(hint).startswith("file ")
)


def named_files(settings: Settings) -> dict[str, Path]:
    """Return the files that the node reads, by their settings."""
    values = {key: attrgetter(key)(settings) for key in FILE_SETTINGS}
    return {key: Path(value) for key, value in values.items() if value not in ("", FROM_ACME)}


def load(
    *, flags: Iterable[str] = (), environment: Mapping[str, str] | None = None, config: Path | None = None
) -> Settings:
    """Load the settings from `KEY=VALUE` flags, environment variables (by default those of the process) and a
    TOML file.

    Raises SettingsError for the first invalid value.
    """
    given: dict[str, tuple[Any, str]] = {}
    if config is not None:
        given.update(_from_file(config))
    given.update(_from_environment(os.environ if environment is None else environment))
    given.update(_from_flags(flags))
    _add_implied_by_domain(given)
    values: dict[str, dict[str, Any]] = {section: {} for section in SECTIONS}
    for key, (value, source) in given.items():
        section, _, name = key.partition(".")
        values[section][name] = _checked(key, value, source)
    for name in ("public_url", "media_url"):
        if url := values["http"].get(name):
            values["http"][name] = _as_browsers_write(url)
    for key in WITH_DOMAINS:
        section, _, name = key.partition(".")
        if not values[section].get(name, "").isascii():
            values[section][name] = _with_ascii_domain(key, values[section][name], given[key][1])
    sections: dict[str, Any] = {section: kind(**values[section]) for section, kind in SECTIONS.items()}
    settings = Settings(**sections, sources={key: source for key, (_, source) in given.items()})
    _check_together(settings)
    return settings


def parse_flags(flags: Iterable[str]) -> dict[str, Any]:
    """Return the values of `KEY=VALUE` flags, each checked by itself. Raises SettingsError."""
    return {key: _checked(key, value, source) for key, (value, source) in _from_flags(flags).items()}


def describe(settings: Settings) -> list[Row]:
    """Return all settings with value, source, default and description, in the order of this module."""
    rows = []
    for key, hint in HINTS.items():
        section, _, name = key.partition(".")
        value = getattr(getattr(settings, section), name)
        rows.append(Row(key, value, settings.sources.get(key, "default"), DEFAULTS[key], _meaning(hint)))
    return rows


def variable(key: str) -> str:
    """Return the environment variable of a setting: `http.port` → `HELIOGRAPH_HTTP_PORT`."""
    return ENVIRONMENT_PREFIX + key.replace(".", "_").upper()


def _add_implied_by_domain(given: dict[str, tuple[Any, str]]) -> None:
    """Write `acme.domain` as certificates have it, and let it decide the listener's defaults."""
    typed, source = given.get("acme.domain", ("", ""))
    if not _checked("acme.domain", typed, source):
        return
    url = _as_browsers_write("https://" + re.sub(r"(?i)^https?://", "", typed.strip()).rstrip("/."))
    domain = url.removeprefix("https://")
    if len(domain) > DOMAIN_LENGTH_MAX or not _DOMAIN.fullmatch(domain):
        raise SettingsError(
            f"acme.domain: {typed!r} (from {source}) is not one name such as photos.example.org; "
            "ports, paths, wildcards and IP addresses are not supported"
        )
    given["acme.domain"] = domain, source
    given.setdefault("http.host", ("", "acme.domain"))
    port = _checked("http.port", *given.setdefault("http.port", (443, "acme.domain")))
    given.setdefault("http.public_url", (f"{url}:{port or 443}", "acme.domain"))


def _from_file(path: Path) -> dict[str, tuple[Any, str]]:
    try:
        tables = tomllib.loads(decode(path.read_bytes()))
    except OSError as error:
        raise SettingsError(f"--config {path}: cannot be read: {error.strerror}") from error
    except (tomllib.TOMLDecodeError, NotText) as error:
        raise SettingsError(f"--config {path}: not TOML: {error}") from error
    given = {}
    for section, table in tables.items():
        if section not in SECTIONS or not isinstance(table, dict):
            raise SettingsError(f"{path}: [{section}] is not a section; there are {', '.join(SECTIONS)}")
        for name, value in table.items():
            key = f"{section}.{name}"
            _known(key, str(path))
            given[key] = (value, str(path))
    return given


def _from_environment(environment: Mapping[str, str]) -> dict[str, tuple[Any, str]]:
    keys = {variable(key): key for key in HINTS}
    given: dict[str, tuple[Any, str]] = {}
    for name, value in environment.items():
        if not name.startswith(ENVIRONMENT_PREFIX) or name in NOT_SETTINGS:
            continue
        if name not in keys:
            raise SettingsError(f"{name}: no such setting{_nearest(name, keys)}")
        given[keys[name]] = (value, name)
    return given


def _from_flags(flags: Iterable[str]) -> dict[str, tuple[Any, str]]:
    given: dict[str, tuple[Any, str]] = {}
    for flag in flags:
        key, equals, value = flag.partition("=")
        if not equals:
            raise SettingsError(f"--set {flag}: write it as SECTION.KEY=VALUE, for example http.port=8000")
        _known(key.strip(), f"--set {flag}")
        given[key.strip()] = (value, "--set")
    return given


def _known(key: str, source: str) -> None:
    if key not in HINTS:
        raise SettingsError(f"{source}: {key}: no such setting{_nearest(key, HINTS)}")


def _nearest(wrong: str, right: Iterable[str]) -> str:
    # Imported here because only errors need it.
    from difflib import get_close_matches

    close = get_close_matches(wrong, list(right), n=1)
    return f"; did you mean {close[0]}?" if close else "; `heliograph config show` lists them"


def _checked(key: str, value: Any, source: str) -> Any:
    """Convert `value` to the type of `key`. A list may be text with commas."""
    hint = HINTS[key]
    kind = _plain(hint)
    if get_origin(kind) is tuple and isinstance(value, str):
        value = [item.strip() for item in value.split(",") if item.strip()]
    try:
        if kind is float and isinstance(value, str):
            value = float(value)
        return msgspec.convert(value, hint, strict=not isinstance(value, str))
    except (msgspec.ValidationError, ValueError) as error:
        raise SettingsError(
            f"{key}: {value!r} (from {source}) is not allowed: write {_allowed(hint)}. "
            f"Meaning: {_meaning(hint)} (default {DEFAULTS[key]!r})"
        ) from error


def _allowed(hint: Any) -> str:
    """Describe the values of a type."""
    kind = _plain(hint)
    notes = [note for note in getattr(hint, "__metadata__", ()) if isinstance(note, Meta)]
    if get_origin(kind) is Literal:
        return "one of " + ", ".join(get_args(kind))
    if get_origin(kind) is tuple:
        return f"a list, each item {_allowed(get_args(kind)[0])}"
    if kind is bool:
        return "true or false"
    if kind is str:
        return "".join(["a text", *(f" that matches {note.pattern}" for note in notes if note.pattern)])
    bounds = [
        f"{words} {bound}"
        for name, words in (("ge", "at least"), ("gt", "more than"), ("le", "at most"))
        for note in notes
        if (bound := getattr(note, name)) is not None
    ]
    return ", ".join(["a whole number" if kind is int else "a number", *bounds])


def _check_together(settings: Settings) -> None:
    """Check values that depend on each other, and those whose type does not say enough."""
    http = settings.http
    if bool(http.tls_cert) != bool(http.tls_key):
        given, lacking = ("tls_cert", "tls_key") if http.tls_cert else ("tls_key", "tls_cert")
        source = settings.sources.get(f"http.{given}", "default")
        raise SettingsError(
            f"http.{given} (from {source}) is set without http.{lacking}; TLS needs both files"
        )
    if http.public_url:
        _check_public_url(http, settings.sources.get("http.public_url", "default"))
    if http.media_url and not _MEDIA_URL.fullmatch(http.media_url):
        raise SettingsError(
            f"http.media_url: {http.media_url!r} is not a URL such as https://cdn.example.org"
        )
    if http.media_url.startswith("http:") and http.public_url.startswith("https:"):
        raise SettingsError("http.media_url must begin with https://, because http.public_url does")
    shards = settings.storage.shards
    if shards & (shards - 1):
        source = settings.sources.get("storage.shards", "default")
        raise SettingsError(
            f"storage.shards: {shards} (from {source}) is not a power of two such as 2, 4 or 8"
        )
    _check_advertised(settings, "cluster.advertise", settings.cluster.advertise, "a.example:8002")
    for address in settings.cluster.peers:
        _check_advertised(settings, "cluster.peers", address, "a.example:8002")
    _check_acme(settings)
    _check_kafka(settings)
    _check_networks(settings)
    _check_mail(settings)


def _check_advertised(settings: Settings, key: str, address: str, example: str) -> None:
    host, colon, port = address.rpartition(":")
    if address and not (
        host and colon and port.isascii() and port.isdecimal() and len(port) < 6 and 0 < int(port) < 2**16
    ):
        source = settings.sources.get(key, "default")
        raise SettingsError(f"{key}: {address!r} (from {source}) is not HOST:PORT, such as {example}")


def _check_acme(settings: Settings) -> None:
    acme, http = settings.acme, settings.http
    if not acme.domain:
        return
    if http.tls_cert:
        raise SettingsError("acme.domain and http.tls_cert are both set; choose one source of certificates")
    if bool(acme.eab_key_id) != bool(acme.eab_key_file):
        raise SettingsError("acme.eab_key_id and acme.eab_key_file: external account binding needs both")
    if http.port and http.port == acme.http_port:
        raise SettingsError(f"http.port, for HTTPS, and acme.http_port, for plain HTTP, are both {http.port}")
    if not http.public_url.startswith("https://"):
        raise SettingsError(
            f"http.public_url: with acme.domain, {http.public_url!r} must begin with https://"
        )


def _check_kafka(settings: Settings) -> None:
    kafka = settings.kafka
    _check_advertised(settings, "kafka.advertise", kafka.advertise, "a.example:9092")
    if kafka.tls_cert == FROM_ACME:
        if not settings.acme.domain:
            raise SettingsError(f"kafka.tls_cert is {FROM_ACME}, but acme.domain is not set")
    elif bool(kafka.tls_cert) != bool(kafka.tls_key):
        raise SettingsError("kafka.tls_cert and kafka.tls_key: TLS needs both files")
    if kafka.enabled and not kafka.advertise and kafka.host in ("0.0.0.0", "::"):
        raise SettingsError(
            f"kafka.host: clients cannot connect to {kafka.host}; set kafka.advertise to the HOST:PORT at "
            "which they reach this node"
        )


def _check_mail(settings: Settings) -> None:
    """Mails contain links, which must not depend on the `Host` that a client sends."""
    mail, source = settings.mail, settings.sources.get("mail.host", "default")
    if not mail.host:
        return
    if not re.fullmatch(r"[^@\s<>]+@[^@\s<>]+", mail.sender, re.ASCII):
        raise SettingsError(
            f"mail.host (from {source}) is set, but mail.sender is {mail.sender!r} and not an address "
            "such as photos@example.org"
        )
    if fault := _address_fault(mail.sender):
        raise SettingsError(
            f"mail.sender: {mail.sender!r} (from {settings.sources.get('mail.sender', 'default')}) {fault}; "
            "write an address such as photos@example.org"
        )
    if not settings.http.public_url:
        raise SettingsError(
            f"mail.host (from {source}) is set without http.public_url, which links in mails begin with"
        )


def _address_fault(address: str) -> str:
    """Return why a mail's header cannot have this address (RFC 5322, §3.4.1), or "" if it can."""
    local, _, domain = address.partition("@")
    if not re.fullmatch(r'"([!#-\[\]-~]|\\[!-~])+"', local) and (sign := _MAIL_SPECIAL.search(local)):
        return f"has {sign[0]!r} before the @"
    if re.fullmatch(r"\[[!-Z^-~]+\]", domain):  # such as [127.0.0.1]
        return ""
    if sign := _MAIL_SPECIAL.search(domain):
        return f"has {sign[0]!r} after the @"
    return "has a domain with a dot at an end, or two in a row" if "" in domain.split(".") else ""


def _with_ascii_domain(key: str, value: str, source: str) -> str:
    """Return a host name or a mail address with its domain in ASCII. Python's own codec would turn `ß` into
    `ss`, which is another domain."""
    # Imported here because few settings need it.
    import idna

    wrong = f"{key}: {value!r} (from {source})"
    # In an ASCII locale, Python reads the other bytes of flags and variables as surrogates.
    text = value.encode(errors="surrogateescape").decode(errors="replace")
    local, at, domain = text.strip().rpartition("@")
    if "<" in local:
        raise SettingsError(f"{wrong}: write only the address, such as photos@example.org")
    if not local.isascii():
        raise SettingsError(
            f"{wrong} has characters outside ASCII before the @, which many mail servers refuse; "
            "use an address without them"
        )
    try:
        return local + at + idna.encode(domain, uts46=True).decode()
    except idna.IDNAError as error:
        raise SettingsError(f"{wrong} has no valid domain name: {error}") from None


def _as_browsers_write(url: str) -> str:
    """Return the URL with its scheme and host in lower case and ASCII, and without the usual port. Cookies,
    forms and the content security policy depend on this form."""
    scheme, separator, rest = url.strip().partition("://")
    authority, slash, path = rest.partition("/")
    scheme = scheme.lower()
    authority = authority.lower().removesuffix({"http": ":80", "https": ":443"}.get(scheme, ""))
    if not authority.isascii():
        # Imported here because few hosts need it.
        import idna

        host, colon, port = authority.partition(":")
        try:
            authority = idna.encode(host, uts46=True).decode() + colon + port
        except idna.IDNAError:
            return url  # is rejected
    return scheme + separator + authority + slash + path


def _check_public_url(http: Http, source: str) -> None:
    from urllib.parse import urlsplit

    wrong = f"http.public_url: {http.public_url!r} (from {source})"
    try:
        parts = urlsplit(http.public_url)
        whole = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0
    except ValueError:
        whole = False
    if not whole or not parts.netloc.isascii() or parts.username is not None or parts.query or parts.fragment:
        raise SettingsError(
            f"{wrong} is not a URL such as https://photos.example or https://example.org/photos"
        )
    if not re.fullmatch(r"(/[\w.~-]*[\w~-][\w.~-]*)*", http.path, re.ASCII):
        raise SettingsError(f"{wrong}: the path may only contain letters, digits and . _ ~ - between slashes")
    first = http.path.split("/")[1:2]
    if first and first[0] in OWN_PATHS:
        raise SettingsError(f"{wrong}: Heliograph itself uses /{first[0]}; choose another path")


def _check_networks(settings: Settings) -> None:
    from ipaddress import ip_network

    for proxy in settings.http.trusted_proxies:
        try:
            ip_network(proxy, strict=False)
        except ValueError as error:
            source = settings.sources.get("http.trusted_proxies", "default")
            raise SettingsError(
                f"http.trusted_proxies: {proxy!r} (from {source}) is not an address or a network (10.0.0.0/8)"
            ) from error


def _plain(hint: Any) -> Any:
    while get_origin(hint) is Annotated:
        hint = get_args(hint)[0]
    return hint
