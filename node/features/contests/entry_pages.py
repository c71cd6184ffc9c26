"""Routes."""

from node.http.request_checks import WEB
from node.http.routes import Routes

routes = Routes(WEB)
