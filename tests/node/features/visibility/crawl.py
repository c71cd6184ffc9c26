"""Fetches paths and all that they link to, and searches the responses for secrets."""

import html
import io
import re
import zipfile
from urllib.parse import unquote

from blake3 import blake3

PAGES_MAX = 6000
_LINK = re.compile(r"""(?:["'>]|, )(/[^\s"'<>\\{}#]*)""")
_NOT_FOLLOWED = re.compile(r"^//|^/static/|^/docs(?!/site)|[?&](next|lang)=")


async def crawl(get, base, paths, follows=lambda link: True):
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
            links = map(html.unescape, dict.fromkeys(_LINK.findall(text.replace(base, ""))))
            new = (link for link in links if link not in responses)
            waiting += [link for link in new if not _NOT_FOLLOWED.search(link) and follows(link)]
    return responses


def files_in(response):
    """Return the body, and the files in it if it is a ZIP file."""
    if not response.content.startswith(b"PK"):
        return [response.content]
    with zipfile.ZipFile(io.BytesIO(response.content)) as archive:
        return [response.content, *map(archive.read, archive.namelist())]


def text_of(response):
    """Return the headers and the files in lower case. Their hashes are added, to recognise pictures."""
    files = (f"{file.decode(errors='replace')} {blake3(file).hexdigest()}" for file in files_in(response))
    return f"{response.headers.multi_items()} {' '.join(files)}".lower()


def secrets_in(path, response, secrets):
    """Return the secrets in a response, apart from those that only repeat its request."""
    text, request = text_of(response), unquote(path).lower()
    return [secret for secret in secrets if secret in text and secret not in request]


def revealing(responses, secrets):
    """Return the secrets by path, for the responses that have any."""
    shown = {path: secrets_in(path, response, secrets) for path, response in responses.items()}
    return {path: secrets for path, secrets in shown.items() if secrets}
