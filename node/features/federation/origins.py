"""Tells earlier features where remote accounts, posts and comments come from. Pure reads."""

from node.features.federation.rows import local_actor, remote_account, remote_object
from node.runtime.remote_lookup import Origin, RemoteOrigins
from storage.rows import Reader


class Origins(RemoteOrigins):
    def of_user(self, rows: Reader, user: int) -> Origin | None:
        account = remote_account(rows, user)
        return Origin(account.actor, account.page or account.actor) if account else None

    def of_item(self, rows: Reader, item: int) -> Origin | None:
        origin = remote_object(rows, item)
        return Origin(origin.url, origin.page or origin.url) if origin else None

    def successor(self, rows: Reader, user: int) -> str:
        return (remote_account(rows, user) or local_actor(rows, user)).moved_to
