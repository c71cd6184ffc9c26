"""Fetches all that a reader without an account can: every GET route with known values, and all links."""

import html
import io
import re
import zipfile
from itertools import product
from urllib.parse import unquote

from node.http.routes import PARAMETER
from tests.node.all_routes import API, WEB_APP

ROUTES = [route for routes in (*API, *WEB_APP) for route, _ in routes.handlers if route.method == "GET"]
PAGES_MAX = 6000
_LINK = re.compile(r"""(?:["'>]|, )(/[^\s"'<>\\{}#]*)""")
_NOT_FOLLOWED = re.compile(r"^//|^/static/|^/docs(?!/site)|[?&](next|lang)=")


def paths_of(values, queries):
    """Return the paths of all routes. `values` are by the name of a parameter; an unknown one gets all of
    "id" or "name". `queries` are by a part of the path."""
    paths = []
    for route in ROUTES:
        options = [
            values.get(name) or values["id" if kind == "id" else "name"]
            for kind, name in PARAMETER.findall(route.path)
        ]
        # The others are refused before their handlers run, or need the signature of a link.
        is_open = route.sign_in != "required" and not route.path.startswith("/media/")
        endings = ["", *(f"?{query}" for part in queries if part in route.path for query in queries[part])]
        for chosen in product(*(option if is_open else option[:1] for option in options)):
            path = PARAMETER.sub("{}", route.path).format(*chosen)
            paths += [path + ending for ending in (endings if is_open else [""])]
    return paths


async def crawl(get, base, paths):
    """Return the responses to these paths and to all that they link to, by path."""
    responses, waiting = {}, list(paths)
    while waiting:
        if (path := waiting.pop()) in responses:
            continue
        assert len(responses) < PAGES_MAX, f"the links do not end: {path}"
        response = responses[path] = await get(path)
        assert response.status_code < 500, (path, response.text)
        if response.status_code < 400:
            is_text = re.search("text|json|xml", response.headers.get("content-type", ""))
            text = f'"{response.headers.get("location", "")}" {response.text if is_text else ""}'
            links = map(html.unescape, _LINK.findall(text.replace(base, "")))
            waiting += [link for link in links if not _NOT_FOLLOWED.search(link)]
    return responses


def text_of(response):
    """Return the headers and the body in lower case, with the contents of a ZIP file."""
    body = response.content
    if body.startswith(b"PK"):
        with zipfile.ZipFile(io.BytesIO(body)) as archive:
            body += b"".join(map(archive.read, archive.namelist()))
    return f"{response.headers.multi_items()} {body.decode(errors='replace')}".lower()


def revealing(responses, secrets):
    """Return the secrets in each response, apart from those that only repeat its request."""
    texts = {path: text_of(response) for path, response in responses.items()}
    return {
        path: shown
        for path, text in texts.items()
        if (shown := [secret for secret in secrets if secret in text and secret not in unquote(path).lower()])
    }
