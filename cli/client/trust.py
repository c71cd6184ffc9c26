"""The certificate authorities that commands trust: those of `SSL_CERT_FILE` or `SSL_CERT_DIR`, or else the
public ones. Libraries are imported late, so that other commands start sooner."""

from typing import TYPE_CHECKING

from cli.client.output import USAGE, Failure

if TYPE_CHECKING:
    import ssl


def trusted_authorities() -> ssl.SSLContext:
    """Raises Failure."""
    import httpx

    from node.runtime.own_authorities import allow_own_authorities

    try:
        return allow_own_authorities(httpx.create_ssl_context())
    except OSError as error:
        reason = f"SSL_CERT_FILE cannot be read ({error.strerror}): name a file with certificates in PEM"
        raise Failure(reason, USAGE) from None


def verification(url: str) -> ssl.SSLContext | bool:
    """Return httpx's option `verify` for a client of this URL. Plain HTTP needs no own authority."""
    return trusted_authorities() if url.lower().startswith("https:") else True
