"""Routes."""

from node.http.routes import Routes

routes = Routes("contests")
