"""Signing in on the command line with a second factor, links for people who cannot sign in, and mails."""

import json

import httpx
import pytest
from click.testing import CliRunner

from cli.main import main
from tests.cli.live import Person, running
from tests.node.features.sign_in.test_second_factors_api import PATH, App
from tests.node.mail_server import mail_server

NEW = "quite another password"


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    return tmp_path_factory.mktemp("node") / "data"


@pytest.fixture(scope="module")
def server():
    with mail_server() as server:
        yield server


@pytest.fixture(scope="module")
def node(data, server):
    with running(data, *server.settings) as url:
        yield url


def operate(data, *words, code=0):
    """Run a command for operators."""
    result = CliRunner().invoke(main, [*words, "--data", str(data)])
    assert result.exit_code == code, (result.stdout, result.stderr)
    return result


@pytest.mark.slow
def test_a_code_is_asked_for_and_a_link_replaces_everything(node, data, tmp_path):
    ada = Person(node, tmp_path / "ada").sign_up("ada")
    headers = {"Authorization": f"Bearer {ada.kept['access_token']}"}
    with httpx.Client(base_url=node, headers=headers, trust_env=False) as http:
        app = App(http.get(f"{PATH}/authenticator-app").json())
        body = {"setup": app.setup, "code": app.code()}
        codes = http.put(f"{PATH}/authenticator-app", json=body).json()["recovery_codes"]
        assert http.get("/v1/sessions").json()["sessions"][0]["device"] == "heliograph · Linux"
    laptop, login = Person(node, tmp_path / "laptop"), ("login", "ada", "--password-stdin")
    missing = laptop.type(*login, stdin="a good long one\n", code=2)
    assert "second factor" in missing.stderr and not laptop.file.exists()
    wrong = laptop.type(*login, stdin="a good long one\n000000\n", code=4)
    assert "wrong_code" in wrong.stderr
    laptop.type(*login, stdin=f"a good long one\n{codes[0]}\n")
    link = operate(data, "account", "recover", "ada").stdout.strip()
    body = {"link": link, "password": NEW}
    assert httpx.post(f"{node}/v1/sessions/new-password", json=body, trust_env=False).status_code == 204
    laptop.type(*login, stdin=f"{NEW}\n")
    operate(data, "account", "recover", "nobody", code=3)


@pytest.mark.slow
def test_the_operator_tests_the_mail_server(node, data, server):
    operate(data, "mail", "test", "ada@example.org")
    assert server.mails[-1]["To"] == "ada@example.org"
    server.answer = "554 Not today"
    assert "554: Not today" in operate(data, "mail", "test", "ada@example.org", code=1).stderr
    server.answer = "250 OK"
    assert "ada@example.org" in operate(data, "mail", "test", "ada", code=1).stderr
    assert json.loads(operate(data, "mail", "status", "--json").stdout)["configured"] is True


@pytest.mark.slow
def test_admins_can_be_required_to_have_a_second_factor(node, data, tmp_path):
    eve = Person(node, tmp_path / "eve").sign_up("eve")
    operate(data, "account", "role", "eve", "--role", "admin")
    headers = {"Authorization": f"Bearer {eve.kept['access_token']}"}
    with httpx.Client(base_url=node, headers=headers, trust_env=False) as http:
        for state, status in (("on", 403), ("off", 200)):
            operate(data, "site", "admin-second-factor", state)
            assert http.get("/v1/admin/status").status_code == status
