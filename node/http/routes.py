"""Routes: short functions with a description, from which checks and documentation are derived.

    routes = Routes("comments")

    @routes.add("POST", "/v1/posts/<id:post_id>/comments", "Comment on a post",
                body=NewComment, answers={201: Comment}, problems=("not_found",))
    async def add_comment(caller: Caller, body: NewComment, post_id: int) -> Response:
        ...
        return render(comment, 201)

A handler takes what it needs:

| parameter | value |
|---|---|
| one of the path | the text, or the number of an `<id:…>` |
| `caller` | the sender, for actions; with `idempotent_by_key`, a repeated request takes effect once |
| `viewer` | the id of the signed-in user, or NOBODY |
| `rows` | a snapshot of the data, open while the handler runs; only for plain functions, which cannot wait |
| `query`, `body` | the query and the JSON body, parsed as the types in the description |
| `page` | the page of a list, which opens and seals its cursor |
| `request` | the request itself |
| any other | the service of its type, such as `Node`, `ReadNode` or `Web` |

A handler whose repeated requests are not told apart by their JSON body takes `IdempotencyKeys` itself.

The description is enforced before the handler runs: sign-in, rate limit and body type cannot be forgotten.
"""

import re
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from inspect import iscoroutinefunction, signature
from typing import Any, Final, Literal, TypeVar

import msgspec

from node.http.bodies import VISITOR_BYTES_MAX, LargeBody, read_json
from node.http.callers import caller_of
from node.http.conditions import SAFE, precondition_status
from node.http.idempotency import IdempotencyKeys, checked_key
from node.http.pagination import Page
from node.http.problems import of_validation
from node.http.request import Request, Response
from node.runtime.node import Node, ReadNode
from node.runtime.problems import CODES, Problem

PARAMETER: Final = re.compile(r"<(?:([^:<>]+):)?([^<>]+)>")  # in a path: converter and name
PER_REQUEST: Final = frozenset({"request", "caller", "viewer", "rows", "query", "page", "body"})
QUERIES_KEPT_MAX: Final = 256  # parsed queries of each route; parsing one costs 30 µs
QUERY_KEPT_BYTES_MAX: Final = 16  # a longer one has a cursor or a search, and rarely comes again

Handler = TypeVar("Handler", bound=Callable[..., Any])
Answer = Callable[[Request], Awaitable[Response]]
OnProblem = Callable[[Request, Problem], Response]
AnswerProblem = Callable[[ReadNode, Request, Problem], Response]


class Route(msgspec.Struct, frozen=True):
    """The description of one route."""

    method: str
    path: str  # /v1/posts/<id:post_id>
    summary: str
    tag: str
    name: str
    body: Any = None  # a problems.Body, or None
    large_body: LargeBody | None = None
    upload: str | None = None  # the media type of a body that is not JSON
    form: Mapping[str, Any] = {}  # JSON schemas of the fields of a form
    form_required: tuple[str, ...] = ()
    query: Any = None  # a problems.Body whose fields are the arguments of the query
    answers: Mapping[int, Any] = {}  # status → type or union; None for no body; a media type for bytes
    # Whether the sender must be signed in; "ignored": the answer is the same for everybody.
    sign_in: Literal["required", "optional", "ignored"] = "required"
    for_visitors: bool = False  # also if only members may read the site; the handler decides what they see
    needs_session: bool = False  # API keys do not suffice
    scope: str = ""  # what the token of an app needs, such as "write:statuses"
    # Whether a cluster is asked first for writes that have not reached this node yet. Without that, a session
    # that was ended on another node can be used for some more milliseconds.
    needs_newest: bool = True
    # The state machine decides everything but the session, so the user's other writes need not be readable.
    reads_only_session: bool = False
    # It changes no rows, or restores a lost majority. So its session is checked like that of a read.
    works_without_majority: bool = False
    admins_only: bool = False
    moderators_only: bool = False  # for moderators and admins
    publishes: bool = False  # only for users who have accepted the site's present texts
    is_logged: bool = False  # whether the audit log contains reads, too: they show private content
    limit: str | None = None  # a name of limits.Limits; None: reads or writes, by the method; "none"
    problems: tuple[str, ...] = ()
    idempotent_by_key: bool = False  # supports Idempotency-Key
    allows_slash: bool = False  # at the end of the path
    is_polled: bool = False  # clients send it again at once, and only the main process can answer it
    before: Callable[[ReadNode, Request], Awaitable[None]] | None = None  # a step that waits, for any handler

    @property
    def template(self) -> str:
        """The path as OpenAPI writes it."""
        return PARAMETER.sub(r"{\2}", self.path)


Check = Callable[[Route, Request], Awaitable[None]]  # raises Problem for a request that is rejected


class Routes:
    """The routes of one topic, with their handlers."""

    is_for_operator = False  # whether the admin listener serves them, too

    def __init__(self, tag: str, on_problem: AnswerProblem | None = None) -> None:
        """`tag` groups routes in the documentation. `on_problem` replaces the usual response to a problem."""
        self.tag = tag
        self.on_problem = on_problem
        self.handlers: list[tuple[Route, Callable[..., Any]]] = []

    def add[Handler: Callable[..., Any]](
        self, method: str, path: str, summary: str, **description: Any
    ) -> Callable[[Handler], Handler]:
        """Describe the handler below. Raises KeyError for a problem code that is not in the table."""

        def register(handler: Handler) -> Handler:
            route = Route(method, path, summary, self.tag, handler.__name__, **description)
            for code in route.problems:
                CODES[code]
            self.handlers.append((route, handler))
            return handler

        return register

    def answer(self, route: Route, handler: Callable[..., Any], given: Mapping[type, Any]) -> Answer:
        """Return the handler as a function of the request alone. `given` are the values that all requests
        share."""
        return bind(route, handler, given)


def bind(route: Route, handler: Callable[..., Any], given: Mapping[type, Any]) -> Answer:
    """Raises TypeError for a handler that cannot be called: nothing provides one of its parameters."""
    parameters = signature(handler).parameters
    takes = frozenset(parameters)
    of_path = frozenset(name for _, name in PARAMETER.findall(route.path))
    kinds = {name: parameters[name].annotation for name in takes - PER_REQUEST - of_path}
    fixed = {name: given[kind] for name, kind in kinds.items() if kind in given}
    if unknown := kinds.keys() - fixed.keys():
        raise TypeError(f"{route.name} takes {', '.join(sorted(unknown))}, which nothing provides")
    if unused := of_path - takes:
        raise TypeError(f"{route.name} does not take {', '.join(sorted(unused))} of its path")
    waits = iscoroutinefunction(handler)
    if waits and "rows" in takes:
        raise TypeError(f"{route.name} takes rows and can wait; a snapshot is for one synchronous block")
    has_caller = "caller" in takes
    keys = (
        given[IdempotencyKeys]
        if has_caller and route.idempotent_by_key and IdempotencyKeys not in kinds.values()
        else None
    )
    queries = Queries(route.query) if takes & {"query", "page"} else None
    body_bytes_max = None if route.sign_in == "required" else VISITOR_BYTES_MAX

    # Plain handlers of reads have no effects, so they can run again after fetching rows of other nodes.
    main = given.get(Node) if route.method == "GET" and not waits else None

    def call(arguments: dict[str, Any]) -> Response:
        with given[Node].database.read() as rows:
            response: Response = handler(**arguments, rows=rows) if "rows" in takes else handler(**arguments)
            return response

    async def answer(request: Request) -> Response:
        if request.method not in SAFE:
            check_if_match(request)
        if route.idempotent_by_key and keys is None:  # the handler reads the key later, or needs none
            checked_key(request)
        if route.before is not None:
            await route.before(given[ReadNode], request)
        arguments = {**fixed, **request.parameters}
        if "request" in takes:
            arguments["request"] = request
        if "viewer" in takes:
            arguments["viewer"] = request.viewer
        if queries is not None:
            query = queries.parse(request)
            if "query" in takes:
                arguments["query"] = query
            if "page" in takes:
                arguments["page"] = Page(given[ReadNode].cursors, request.viewer, query)
        if route.body is not None:
            body = await read_json(request, route.body, body_bytes_max, route.large_body)
            if "body" in takes:
                arguments["body"] = body
        if keys is not None:
            async with keys.once(request, b"" if route.body is None else msgspec.json.encode(body)) as retry:
                once: Response = await handler(**arguments, caller=caller_of(given[Node], request, retry))
                return once
        if has_caller:
            arguments["caller"] = caller_of(given[Node], request)
        if main is not None and main.database.holdings.absent:
            whole: Response = await main.database.whole(partial(call, arguments))
            return whole
        if "rows" in takes:
            with given[ReadNode].database.read() as rows:
                response: Response = handler(**arguments, rows=rows)
                return response
        plain: Response = await handler(**arguments) if waits else handler(**arguments)
        return plain

    return answer


class Queries:
    """Parses the queries of one route, and caches short ones, because most requests are for the first page of
    a list."""

    def __init__(self, kind: type[Any]) -> None:
        self._kind = kind
        self._parsed: dict[bytes, Any] = {}

    def parse(self, request: Request) -> Any:
        text = request.query_string
        query = self._parsed.get(text)
        if query is None:
            query = parse_query(self._kind, request.query)
            if len(text) <= QUERY_KEPT_BYTES_MAX and len(self._parsed) < QUERIES_KEPT_MAX:
                self._parsed[text] = query
        return query


def parse_query[T](kind: type[T], arguments: Mapping[str, str]) -> T:
    """Return the query's arguments as `kind` (a problems.Body). Raises Problem 422 unknown_field,
    invalid_field."""
    try:
        value = msgspec.convert(arguments, kind, strict=False)
    except msgspec.ValidationError as error:
        raise of_validation(error) from None
    for name, text in arguments.items():
        if "\0" in text:
            raise Problem("invalid_field", f"{name} contains a NUL character; leave it out")
    return value


def check_if_match(request: Request) -> None:
    """Reject a write that requires certain entity tags, because nothing that can be changed has any. Raises
    Problem precondition_failed."""
    if (if_match := request.header("if-match")) is None:
        return
    if precondition_status(request.method, None, if_match, None):
        raise Problem("precondition_failed", "what can be changed has no entity tags; leave If-Match out")
