"""How an account came about: who invited its owner, which texts the owner accepted, and whom they invited."""

from node.features.sign_up.views import AccountOrigin, read_origin
from node.http.admin_routes import AdminRoutes
from node.http.request import Response, render
from storage.rows import Reader

routes = AdminRoutes("account_origins", moderators=True)


@routes.add(
    "GET", "/v1/admin/accounts/<id:user_id>/origin", "Who invited a user, and whom the user invited",
    answers={200: AccountOrigin}, problems=("not_found",),
)  # fmt: skip
def account_origin(rows: Reader, user_id: int) -> Response:
    return render(read_origin(rows, user_id))
