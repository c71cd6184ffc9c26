"""The photos that the address of a page names."""

from urllib.parse import parse_qsl

from node.http.problems import checked_id
from node.http.request import Request


def chosen_ids(request: Request) -> list[int]:
    """Return the values of the repeated parameter `media`, each once. Raises Problem invalid_field."""
    pairs = parse_qsl(request.query_string.decode("latin-1"))
    return list(dict.fromkeys(checked_id(name, value) for name, value in pairs if name == "media"))
