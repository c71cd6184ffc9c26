"""A receiver of webhooks on loopback, which checks what real ones check: the signature, and how old it is.

    with WebhookReceiver() as receiver:
        # start nodes with the setting `receiver.allowed`
        made = await ada.call("POST", "/v1/webhooks", json={"url": receiver.url})
        receiver.secret = made["secret"]
        message = receiver.wait_for(lambda one: one["type"] == "liked")

The check follows the specification of Standard Webhooks, and shares no code with the node.
"""

import base64
import hashlib
import hmac
import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

WAIT_S = 20.0
AGE_S_MAX = 300


def verify(secret, headers, body):
    """The message, if the signature is right; otherwise raises AssertionError."""
    key = base64.b64decode(secret.removeprefix("whsec_"))
    assert abs(time.time() - int(headers["webhook-timestamp"])) < AGE_S_MAX
    signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + body
    expected = "v1," + base64.b64encode(hmac.new(key, signed, hashlib.sha256).digest()).decode()
    assert any(hmac.compare_digest(expected, one) for one in headers["webhook-signature"].split())
    return json.loads(body)


class WebhookReceiver:
    """`messages` are the accepted ones, oldest first, each with its `webhook-id` as `id`."""

    def __init__(self):
        self.changed = threading.Condition()
        self.messages = []
        self.attempts = []  # the ids of all requests, also of those that were not accepted
        self.problems = []
        self.secret = ""  # of the next messages; empty: any
        self.answer = lambda message: 200  # returns the status, and perhaps headers and a body
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), self._handler())
        self._server.daemon_threads = True
        self.host = f"127.0.0.1:{self._server.server_port}"
        self.url = f"http://{self.host}/hook"
        self.allowed = f"outgoing.allowed_hosts={self.host}"

    def __enter__(self):
        self._thread = threading.Thread(target=self._server.serve_forever, kwargs={"poll_interval": 0.05})
        self._thread.start()
        return self

    def __exit__(self, *error):
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()

    def wait_for(self, condition=lambda message: True, timeout_s=WAIT_S):
        """The first message, also of earlier ones, that fulfils the condition. Blocks the thread."""
        return self._wait(lambda: next(filter(condition, self.messages), None), timeout_s)

    def wait_for_attempts(self, count, timeout_s=WAIT_S):
        self._wait(lambda: len(self.attempts) >= count, timeout_s)

    def _wait(self, find, timeout_s):
        with self.changed:
            assert self.changed.wait_for(find, timeout_s), (self.messages, self.attempts, self.problems)
            return find()

    def receive(self, headers, body):
        """Take a request, and return the status, the headers and the body of the response."""
        message = verify(self.secret, headers, body) if self.secret else json.loads(body)
        message["id"] = headers["webhook-id"]
        with self.changed:
            self.attempts.append(message["id"])
            self.changed.notify_all()
        answer = self.answer(message)
        status, more, content = answer if isinstance(answer, tuple) else (answer, {}, b"")
        if 200 <= status < 300:
            with self.changed:
                self.messages.append(message)
                self.changed.notify_all()
        return status, more, content

    def _handler(receiver):
        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                body = self.rfile.read(length := int(self.headers["Content-Length"]))
                if len(body) < length:  # the node has stopped between the headers and the body
                    self.close_connection = True
                    return
                headers = {name.lower(): value for name, value in self.headers.items()}
                try:
                    status, more, content = receiver.receive(headers, body)
                except Exception as error:  # noqa: BLE001 (the test reports it)
                    receiver.problems.append(error)
                    status, more, content = 400, {}, b""
                self.send_response(status)
                for name, value in {"Content-Length": str(len(content)), **more}.items():
                    self.send_header(name, value)
                self.end_headers()
                try:
                    self.wfile.write(content)
                except OSError:  # the node does not read long responses
                    self.close_connection = True

            do_GET = do_POST

            def log_message(self, *arguments):
                pass

        return Handler
