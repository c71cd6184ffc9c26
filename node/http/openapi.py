"""The OpenAPI document of the routes, and `/docs`, the page to browse it."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from types import UnionType
from typing import Any, Final, get_args

import msgspec

from node.http.problems import MEDIA_TYPE
from node.http.request import JSON, Response
from node.http.routes import PARAMETER, Route, Routes
from node.runtime.database import TOKEN_PATTERN
from node.runtime.problems import CODES, Problem

STATIC: Final = Path(__file__).parent / "static"
PAGES: Final = {
    "docs.html": "text/html; charset=utf-8",
    "docs.js": "text/javascript",
    "docs.css": "text/css",
}
CONTENT_SECURITY_POLICY: Final = (
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)
ID_PATTERN: Final = "^[0-9]{1,19}$"
BYTES_SCHEMA: Final = {"type": "string", "format": "binary"}
# The schema of a stream describes each of its items.
ITEM_SCHEMAS: Final = {
    "text/event-stream": {
        "type": "object",
        "properties": {name: {"type": "string"} for name in ("id", "event", "data")},
    },
}
# Codes of any route, besides those that it lists.
PROBLEMS_OF_ALL: Final = (
    "malformed_request", "precondition_failed", "headers_too_large", "internal", "unavailable"
)  # fmt: skip
PROBLEMS_OF_BODIES: Final = ("unsupported_media", "too_large", "too_slow")
# The result of the first request may have been deleted before the retry.
PROBLEMS_OF_RETRIES: Final = ("request_in_progress", "idempotency_key_reused", "not_found")
REFERENCES: Final = "#/components/schemas/{name}"
# Schemas are named after their classes, except these: generated clients know them by their first names.
PUBLISHED_NAMES: Final = {
    "ComparisonResult": "Compared",
    "Difference": "Different",
    "PartitionError": "NotDone",
    "StartResult": "Started",
    "TransferResult": "Transferred",
    "UnreachableNode": "Unheard",
}
# If classes share a name, msgspec adds their modules. Generated clients know these four by such names.
PUBLISHED_WITH_MODULES: Final = (
    "cluster.members.layout_plan.Finding",
    "node.features.imports.api.ImportResult",
    "node.features.sign_up.list_views.ImportResult",
    "node.operations.maintenance.diagnosis.Finding",
)


def document(
    routes: Iterable[Route], *, version: str, title: str = "Heliograph", root: str = ""
) -> dict[str, Any]:
    """Return the OpenAPI 3.1 document of the routes; `root` is the path under which they are served. Raises
    TypeError if two types or two handlers share a name."""
    routes = list(routes)
    types = [
        kind
        for route in routes
        for answer in (route.body, route.query, *route.answers.values())
        for kind in _types_of(answer)
    ]
    schemas, components = msgspec.json.schema_components(types, ref_template=REFERENCES)
    _require_unique_names(routes, components)
    by_type = {id(kind): schema for kind, schema in zip(types, schemas, strict=True)}
    paths: dict[str, dict[str, Any]] = {}
    for route in routes:
        paths.setdefault(route.template, {})[route.method.lower()] = _operation(route, by_type, components)
    components["Problem"] = _problem_schema()
    result: dict[str, Any] = {
        "openapi": "3.1.0",
        "info": {"title": title, "version": version},
        **({"servers": [{"url": root}]} if root else {}),
        "paths": dict(sorted(paths.items())),
        "components": {
            "schemas": components,
            "securitySchemes": {"bearer": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"}},
        },
        "x-problems": [
            {"code": code, "status": kind.status, "title": kind.title} for code, kind in CODES.items()
        ],
    }
    for name, published in PUBLISHED_NAMES.items():
        if name in components:
            components[published] = {**components.pop(name), "title": published}
            _replace_references(result, REFERENCES.format(name=name), REFERENCES.format(name=published))
    return result


def _require_unique_names(routes: Iterable[Route], schemas: Iterable[str]) -> None:
    """With a shared name, one schema or operation would replace another, here or in a generated client."""
    names = ["Problem", *(PUBLISHED_NAMES.get(name, name) for name in schemas)]
    shared = [name for name in names if "." in name and name not in PUBLISHED_WITH_MODULES]
    names += [route.name for route in routes]
    shared += [name for name, count in Counter(names).items() if count > 1]
    if shared:
        raise TypeError(f"several types or handlers are called {', '.join(shared)}; rename the new ones")


def _replace_references(node: Any, old: str, new: str) -> None:
    """Change all references within `node`, a part of the document, in place."""
    if isinstance(node, dict):
        if node.get("$ref") == old:
            node["$ref"] = new
        node = list(node.values())
    if isinstance(node, list):
        for part in node:
            _replace_references(part, old, new)


def docs(described: Callable[[], Iterable[Route]], *, version: str, root: str = "") -> Routes:
    """`/openapi.json` and `/docs`. The page loads only files of this node."""
    routes = Routes("docs")
    cached: list[bytes] = []
    files = {name: (STATIC / name).read_bytes() for name in PAGES}
    files["docs.html"] = files["docs.html"].replace(b'="/', f'="{root}/'.encode())

    def page(name: str) -> Response:
        response = Response(200, files[name], [("Content-Type", PAGES[name])])
        response.add("Content-Security-Policy", CONTENT_SECURITY_POLICY)
        return response.add("Referrer-Policy", "no-referrer")

    @routes.add("GET", "/openapi.json", "The OpenAPI document")
    def openapi() -> Response:
        if not cached:
            cached.append(msgspec.json.encode(document(described(), version=version, root=root)))
        return Response(200, cached[0], [("Content-Type", JSON)])

    @routes.add("GET", "/docs", "The documentation of the API")
    def docs_page() -> Response:
        return page("docs.html")

    @routes.add("GET", "/docs/<name>", "A file of the documentation")
    def docs_file(name: str) -> Response:
        if name not in files:
            raise Problem("not_found")
        return page(name)

    return routes


def _types_of(answer: Any) -> tuple[Any, ...]:
    """Return the types of a JSON response; none for an empty response and for bytes of a media type."""
    if answer is None or isinstance(answer, str):
        return ()
    return get_args(answer) if isinstance(answer, UnionType) else (answer,)


def _operation(route: Route, by_type: Mapping[int, Any], components: Mapping[str, Any]) -> dict[str, Any]:
    operation: dict[str, Any] = {
        "operationId": route.name,
        "summary": route.summary,
        "tags": [route.tag],
        "parameters": _parameters(route, by_type, components),
        "responses": _responses(route, by_type),
    }
    if route.sign_in == "required":
        operation["security"] = [{"bearer": []}]
    elif route.sign_in == "optional":
        operation["security"] = [{}, {"bearer": []}]
    if route.body is not None:
        content = {"application/json": {"schema": by_type[id(route.body)]}}
        operation["requestBody"] = {"required": True, "content": content}
    elif route.upload is not None:
        schema: dict[str, Any] = BYTES_SCHEMA
        if route.form:
            schema = {"type": "object", "properties": dict(route.form), "required": list(route.form_required)}
            schema["additionalProperties"] = False
        content = {route.upload: {"schema": schema}}
        operation["requestBody"] = {"required": True, "content": content}
    return operation


def _parameters(
    route: Route, by_type: Mapping[int, Any], components: Mapping[str, Any]
) -> list[dict[str, Any]]:
    parameters: list[dict[str, Any]] = []
    for converter, name in PARAMETER.findall(route.path):
        schema = {"type": "string", "pattern": ID_PATTERN} if converter == "id" else {"type": "string"}
        parameters.append({"name": name, "in": "path", "required": True, "schema": schema})
    if route.query is not None:
        described = components[by_type[id(route.query)]["$ref"].rpartition("/")[2]]
        required = described.get("required", [])
        for name, schema in described["properties"].items():
            parameters.append({"name": name, "in": "query", "required": name in required, "schema": schema})
    if route.idempotent_by_key:
        key = {"type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[!-~]*$"}
        parameters.append({"name": "Idempotency-Key", "in": "header", "schema": key})
    if route.sign_in != "ignored":
        token = {"type": "string", "pattern": f"^{TOKEN_PATTERN}$"}
        parameters.append({"name": "Heliograph-Token", "in": "header", "schema": token})
        if route.method == "GET":
            level = {"type": "string", "description": "`session`: an edge node need not ask the leader"}
            parameters.append({"name": "Heliograph-Consistency", "in": "header", "schema": level})
    return parameters


def _responses(route: Route, by_type: Mapping[int, Any]) -> dict[str, Any]:
    responses: dict[str, Any] = {}
    for status, kind in route.answers.items():
        responses[str(status)] = {"description": "Done"}
        if isinstance(kind, str):
            responses[str(status)]["content"] = {kind: {"schema": ITEM_SCHEMAS.get(kind, BYTES_SCHEMA)}}
        elif kind is not None:
            either = [by_type[id(member)] for member in _types_of(kind)]
            schema = either[0] if len(either) == 1 else {"anyOf": either}
            responses[str(status)]["content"] = {"application/json": {"schema": schema}}
        if route.sign_in != "ignored":
            responses[str(status)]["headers"] = _headers(route)
    for code in sorted(_codes(route), key=lambda code: (CODES[code].status, code)):
        answer = responses.setdefault(
            str(CODES[code].status),
            {
                "description": "",
                "content": {MEDIA_TYPE: {"schema": {"$ref": REFERENCES.format(name="Problem")}}},
            },
        )
        answer["description"] = ", ".join(filter(None, [answer["description"], f"`{code}`"]))
    return responses


def _headers(route: Route) -> dict[str, Any]:
    if route.method == "GET":
        stale = "Present if no leader confirmed that the response is current: it may be stale"
        return {"Heliograph-Stale": {"description": stale, "schema": {"const": "true"}}}
    token = {"type": "string", "pattern": f"^{TOKEN_PATTERN}$"}
    return {"Heliograph-Token": {"description": "For reads that must see this write", "schema": token}}


def _codes(route: Route) -> set[str]:
    """Return the codes that the route lists, and those that follow from its description."""
    codes = {*route.problems, *PROBLEMS_OF_ALL}
    if route.sign_in != "ignored":
        codes |= {"unauthenticated", "suspended", "invalid_token"}
    if route.limit != "none":
        codes.add("rate_limited")
    if "<id:" in route.path:
        codes.add("not_found")  # for a path whose id is malformed
    if route.body is not None:
        codes |= {"malformed_json", "unknown_field", "invalid_field", *PROBLEMS_OF_BODIES}
    elif route.upload is not None:
        codes |= set(PROBLEMS_OF_BODIES)
    if route.query is not None:
        codes |= {"unknown_field", "invalid_field"}
    if route.idempotent_by_key:
        codes |= set(PROBLEMS_OF_RETRIES)
    if route.method != "GET":
        codes.add("outcome_unknown")
    if route.method in ("POST", "PUT", "PATCH"):
        codes.add("storage_full")
    return codes


def _problem_schema() -> dict[str, Any]:
    text = {"type": "string"}
    return {
        "type": "object",
        "required": ["type", "title", "status", "detail", "code"],
        "properties": {
            "type": text,
            "title": text,
            "status": {"type": "integer"},
            "detail": text,
            "code": {"type": "string", "enum": list(CODES)},
        },
    }
