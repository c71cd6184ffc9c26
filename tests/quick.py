"""Speeds tests up without changing what they check.

Each node and each HTTP client of a test process would repeat some work, which is done only once here:
compiling the templates takes longer than the rest of a node's start, and reading the public
certificate authorities takes longer than a request. The results depend only on the arguments. Passphrases are
hashed at low cost, and worker processes do not give way to other tests.
"""

import logging
import os
from functools import cache, wraps

import httpx._transports.default as http_transport
import structlog
from jinja2 import Environment

from node.backups import seal
from node.http import api, routes
from node.media import pool
from node.media.worker import Limits
from node.web import assets


def install():
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.INFO))
    seal.SCRYPT_N = 1 << 10
    pool.Limits = lambda **limits: Limits(**limits | {"nice": 0, "policy": os.SCHED_OTHER})
    assets._asset = cache(assets._asset)
    http_transport.create_ssl_context = cache(http_transport.create_ssl_context)
    Environment.compile = _once(Environment.compile, lambda _, *arguments: arguments)
    routes.signature = cache(routes.signature)
    api.Assets = _once(api.Assets, lambda _: None)


def _once(method, key_of):
    """Return the method with a cache. `key_of` computes the cache key from the arguments."""
    results = {}

    @wraps(method)
    def kept(*arguments):
        key = key_of(*arguments)
        if key not in results:
            results[key] = method(*arguments)
        return results[key]

    return kept
