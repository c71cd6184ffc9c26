"""Checks of responses."""


def problem(answer, status, code):
    """Check that the response is this problem, and return its body."""
    assert answer.status_code == status, answer.text
    assert answer.headers["Content-Type"] == "application/problem+json"
    body = answer.json()
    is_of_page = {"heliograph-csrf", "heliograph-form"} & answer.request.headers.keys()
    worded = {"message", "field"} if is_of_page else set()
    assert set(body) - worded == {"type", "title", "status", "detail", "code"}
    assert (body["status"], body["code"]) == (status, code)
    return body
