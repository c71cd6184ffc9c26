"""While a member of the cluster has the previous version, signing in writes what that version knows."""

import pytest
import trio

from node.app import open_node
from node.features.accounts.commands import SignedUp, SignUp
from node.features.sign_in.passwords import Passwords
from node.features.sign_in.recovery_actions import AccountRecovery
from node.features.sign_in.security_actions import AccountSecurity
from node.features.sign_in.session_actions import Sessions
from node.http.admin_factor import require
from node.http.request import Request
from node.runtime.problems import Problem
from node.runtime.settings import load
from node.social import people
from node.social.people import Signed, check_session
from node.social.session_details import SESSION_DETAILS
from storage.directory import DataDirectory
from tests.node.node_fixture import PASSWORD, SMALL

NOW_MS = 1


async def test_older_nodes_get_no_new_commands(tmp_path, monkeypatch):
    with DataDirectory.open(tmp_path / "node", now=0) as directory:
        async with open_node(directory, load(flags=SMALL, environment={}), trio.Event()) as services:
            level = property(lambda _: 5, lambda *_: None)  # the node would raise it
            monkeypatch.setattr(type(services.engine), "level", level, raising=False)
            home, sessions = services.partition_of_name("ada"), Sessions(services)
            command = SignUp("ada", "", await services.get(Passwords).hash(PASSWORD), b"", 0)
            user = (await services.database.do(home, command, SignedUp)).result.user
            token = await sessions.sign_in(Request(), "ada", PASSWORD)
            await services.database.require_visible(home)
            with services.database.read() as rows:
                found = check_session(rows, user, token.session, NOW_MS)
                assert found is not None and not list(SESSION_DETAILS.scan(rows, user))
            request = Request()
            request.signed, request.by_cookie = Signed(user, token.session, "admin", found.opened_ms), True
            replaced = await sessions.change_password(request, credential(services, user), "$argon2id$", None)
            assert replaced.session != token.session
            recovery = AccountRecovery(services)
            for refused in (
                lambda: AccountSecurity(services).new_codes(request),
                lambda: sessions.end_others(request),
                lambda: recovery.make_link(user, removes_factors=True),
                lambda: recovery.use_code(request, "ada", "x", "another good one"),
                lambda: require(services, None, is_on=True),
            ):
                with pytest.raises(Problem, match="all nodes must be upgraded first"):
                    await refused()


def credential(services, user):
    with services.database.read() as rows:
        return people.credential(rows, user).changed_ms
