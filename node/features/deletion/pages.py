"""The texts with which the settings' dialog says what a deletion would do."""

import msgspec

from node.features.deletion.reads import further_counts
from node.features.deletion.views import DeletionCounts, preview_with_staying
from node.http.request import Request, Response, render
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import Node
from node.web.shell import Web

routes = Routes(WEB)


class DialogPart(msgspec.Struct, frozen=True):
    text: str
    items: tuple[tuple[str, str], ...] = ()  # each with its path, or with ""


@routes.add("GET", "/settings/deletion", "What deleting your account would do, for scripts")
async def deletion_texts(node: Node, web: Web, request: Request) -> Response:
    t, user = web.words(request), request.viewer
    preview, staying = await preview_with_staying(node, user)
    further = await node.database.with_rows(lambda rows: further_counts(rows, user))

    def items(counts: DeletionCounts, **more: int) -> tuple[tuple[str, str], ...]:
        numbers = msgspec.structs.asdict(counts) | more
        return tuple(
            (t(f"deletion_count_{name}", count=count), "") for name, count in numbers.items() if count
        )

    links = tuple(
        (shared.title, f"/{shared.kind}s/{shared.id}/hand-over") for shared in preview.can_hand_over
    )
    parts = [
        DialogPart(t("deletion_goes"), items(preview.deleted, **further)),
        DialogPart(t("deletion_stays"), items(preview.kept)),
        DialogPart(
            t("deletion_staying"), tuple((each.title, f"/{each.kind}s/{each.id}") for each in staying)
        ),
        DialogPart(t("deletion_hand_over"), links),
    ]
    return render([*(part for part in parts if part.items), DialogPart(t("deletion_retire"))])
