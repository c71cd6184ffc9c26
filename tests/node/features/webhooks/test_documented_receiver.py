"""The receiver in docs/developers/webhooks.md accepts real messages, and nothing else."""

import re
import socket
import subprocess
import sys
import time
from base64 import b64decode, b64encode
from pathlib import Path
from urllib.error import HTTPError, URLError
from urllib.request import Request, urlopen

from node.features.webhooks.signing import secret_text, sign, signature
from node.runtime.tokens import Signer
from node.social.webhook_rows import Webhook

TEXT = (Path(__file__).parents[4] / "docs/developers/webhooks.md").read_text()
KEY = Signer(b"k" * 32)
HOOK = Webhook("https://bot.example/", "network", b"salt", 0, secret=2, replaced_ms=int(time.time() * 1000))
BODY = b'{"type":"liked","data":{"post_id":"7"}}'


def send(port, headers, body=BODY):
    """Return the status of the response."""
    for _ in range(600):
        try:
            with urlopen(Request(f"http://127.0.0.1:{port}/", body, headers), timeout=10) as answer:
                return answer.status
        except HTTPError as error:
            return error.code
        except URLError:  # it has not started yet
            time.sleep(0.05)
    raise AssertionError("the receiver did not start")


def test_the_documented_example_has_the_right_signature():
    message = re.search(r"webhook-id: (.*)\n.*stamp: (.*)\n.*signature: (.*)\n\n(.*)\n", TEXT)
    secret = re.search(r'b64decode\("([^"]*)"\)', TEXT)[1]
    id, at, expected, body = message.groups()
    assert signature(b64decode(secret), id, int(at), body.encode()) == expected


def test_the_documented_receiver_checks_signatures():
    [program] = re.findall(r"```python\n(.*?)```", TEXT, re.DOTALL)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    secret = secret_text(KEY, HOOK).removeprefix("whsec_")
    program = re.sub(r'b64decode\("[^"]*"\)', f'b64decode("{secret}")', program).replace("9000", str(port))
    now = int(time.time() * 1000)
    headers = sign(KEY, HOOK, "msg_1", now, BODY)
    forged = {**headers, "webhook-signature": "v1," + b64encode(bytes(32)).decode()}
    with subprocess.Popen([sys.executable, "-uc", program], stdout=subprocess.PIPE, text=True) as receiver:
        try:
            assert send(port, headers) == 204
            assert receiver.stdout.readline() == "liked {'post_id': '7'}\n"
            assert send(port, forged) == 401
            assert send(port, headers, BODY + b" ") == 401
            assert send(port, sign(KEY, HOOK, "msg_1", now - 3_600_000, BODY)) == 401
        finally:
            receiver.kill()
