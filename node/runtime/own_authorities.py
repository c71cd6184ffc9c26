"""Lets TLS clients accept an operator's own certificate authority.

Python and urllib3 demand extensions that `openssl req -x509` and many appliances leave out,
such as an authority's key usage. Browsers and curl accept these certificates. An own authority can be in a
setting, in `SSL_CERT_FILE` or in the system's store, so every client that reads one of them needs this.
"""

import ssl


def allow_own_authorities(context: ssl.SSLContext) -> ssl.SSLContext:
    """Change and return the context. Signatures, names, dates and the right to sign are still checked. A
    trusted certificate need not be a root: it may be an intermediate one, or the server's own."""
    context.verify_flags = context.verify_flags & ~ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN
    return context
