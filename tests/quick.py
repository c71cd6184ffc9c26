"""Speeds tests up without changing what they check.

Each node and each HTTP client of a test process would repeat some work, which is done only once here:
compiling the templates and routes takes longer than the rest of a node's start, and reading the public
certificate authorities takes longer than a request. The results depend only on the arguments. Passphrases are
hashed at low cost, and worker processes do not give way to other tests.
"""

import logging
import os
from functools import cache, partial, wraps
from itertools import count
from types import SimpleNamespace

import httpx
import httpx._transports.default as http_transport
import msgspec
import structlog
import zxcvbn
from cryptography.hazmat.primitives.asymmetric import rsa
from jinja2 import Environment, FileSystemBytecodeCache

from cluster.peers import certificates
from node.features import installation
from node.features.federation import actor_keys
from node.http import routes
from node.images import worker_pool as pool
from node.images.worker_frames import Limits
from node.operations.backups import seal
from node.runtime.settings import Http
from node.server import listener_routes, quart_adapter
from node.server.application import Application, make_application
from node.server.endpoints import Endpoint
from node.web import assets, rendering
from tests import syncs

TEMPLATES_VARIABLE = "COMPILED_TEMPLATES"  # names their folder

_rsa_keys = []
_rsa_keys_used = count()


def begin_test():
    global _rsa_keys_used
    _rsa_keys_used = count()


def install_in_node():
    """Install what also helps a process with a single node."""
    keep_workers_priority()
    _bind_lazily()
    _use_cheap_curve()
    syncs.install()


def install():
    install_in_node()
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.INFO))
    seal.SCRYPT_N = 1 << 10
    assets._asset = cache(assets._asset)
    http_transport.create_ssl_context = cache(http_transport.create_ssl_context)
    httpx.create_ssl_context = _once(httpx.create_ssl_context, lambda: os.environ.get("SSL_CERT_FILE"))
    Environment.compile = _once(Environment.compile, lambda _, *arguments: arguments)
    routes.signature = cache(routes.signature)
    zxcvbn.zxcvbn = _once(zxcvbn.zxcvbn, lambda password, names, **_: (password, *names))
    _share_url_maps()
    _reuse_actor_keys()
    installation.Assets = _once(installation.Assets, _texts_digest)


def _bind_lazily():
    """Bind a route to its handler at its first request. A test uses few of the 900 routes, and
    `NodeProcess` binds all."""

    def endpoints_of(group, given, check, on_problem):
        def lazy(route, handler):
            bound = None

            def answer(request):
                nonlocal bound
                bound = bound or group.answer(route, handler, given)
                return bound(request)

            return Endpoint(route, answer, check, on_problem)

        return [lazy(route, handler) for route, handler in group.handlers]

    listener_routes.endpoints_of = endpoints_of


def _use_cheap_curve():
    """Link nodes with P-256. Some systems prefer P-384, whose handshakes take four times as long."""
    configure = certificates._configure

    def configure_cheaply(context, credentials):
        context.set_ecdh_curve("prime256v1")
        return configure(context, credentials)

    certificates._configure = configure_cheaply


def _reuse_actor_keys():
    """Give the actors of a test the keys of earlier tests, each its own. A new one takes 80 ms."""

    def key(*arguments):
        number = next(_rsa_keys_used)
        while number >= len(_rsa_keys):
            _rsa_keys.append(rsa.generate_private_key(*arguments))
        return _rsa_keys[number]

    actor_keys.rsa = SimpleNamespace(**vars(rsa) | {"generate_private_key": key})


def keep_workers_priority():
    """With their low priority, workers would get almost no time while other tests run."""
    pool.Limits = lambda **limits: Limits(**limits | {"nice": 0, "policy": os.SCHED_OTHER})


def share_compiled_templates():
    """Let the processes of a run compile each template once."""
    if folder := os.environ.get(TEMPLATES_VARIABLE):
        compiled = FileSystemBytecodeCache(folder)
        rendering._Environment = partial(rendering._Environment, bytecode_cache=compiled)


def _texts_digest(catalogue):
    return hash(msgspec.msgpack.encode({tag: words.texts for tag, words in catalogue.languages.items()}))


def _once(method, key_of):
    """Return the method with a cache. `key_of` computes the cache key from the arguments."""
    results = {}

    @wraps(method)
    def kept(*arguments, **options):
        key = key_of(*arguments, **options)
        if key not in results:
            results[key] = method(*arguments, **options)
        return results[key]

    return kept


def _share_url_maps():
    """Let the listeners of all nodes share the framework's table of rules, half of a start's work."""
    add_rule, make_adapter = Application.add_url_rule, Application.create_url_adapter

    @cache
    def url_map(rules):
        model = make_application(Http())
        for path, name, method in rules:
            add_rule(model, path, name, methods=[method])
        return model.url_map

    def note_rule(app, path, endpoint=None, view_func=None, **options):
        if view_func is None or view_func.__module__ != quart_adapter.__name__:  # a test's own route
            return add_rule(app, path, endpoint, view_func, **options)
        app.view_functions[endpoint] = view_func
        vars(app).setdefault("rules", []).append((path, endpoint, *options["methods"]))

    def adapter(app, request):
        if rules := vars(app).pop("rules", None):
            assert not any(app.url_map.iter_rules()), "a listener has routes of both kinds"
            app.url_map = url_map(tuple(rules))
        return make_adapter(app, request)

    Application.add_url_rule, Application.create_url_adapter = note_rule, adapter
