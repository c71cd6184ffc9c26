"""Which responses make a command send its request again."""

from types import SimpleNamespace

import httpx
import pytest

from cli.client import retries


@pytest.mark.parametrize(("code", "status"), [("request_in_progress", 201), ("conflict", 409)])
def test_a_command_waits_for_its_earlier_try_but_not_for_other_conflicts(monkeypatch, code, status):
    monkeypatch.setattr(retries, "RETRY_DELAY_S", 0.0)
    answers = iter([httpx.Response(409, json={"code": code, "detail": "…"}), httpx.Response(201)])
    api = SimpleNamespace(at="", answer=lambda method, path: next(answers))
    assert retries.steady(api, "POST", "/v1/photos").status_code == status
