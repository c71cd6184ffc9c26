"""The routes of all handlers in the source, for tests that check every route."""

from importlib import import_module
from pathlib import Path

from node.http import openapi
from node.http.request_checks import WEB
from node.http.routes import Routes

ROOT = Path(__file__).parents[2]
ONLY_FOR_OPERATOR = "operator"
FILE_NAMES = ("*api.py", "*pages.py")

_modules = [
    import_module(".".join(path.relative_to(ROOT).with_suffix("").parts))
    for path in sorted(path for name in FILE_NAMES for path in ROOT.glob(f"node/**/{name}"))
]
_routes = [value for module in _modules for value in vars(module).values() if isinstance(value, Routes)]
API = [routes for routes in _routes if routes.tag not in (WEB, ONLY_FOR_OPERATOR)]
WEB_APP = [routes for routes in _routes if routes.tag == WEB]
DOCS = openapi.docs(tuple, version="")  # the listener adds these itself
