"""Threads that share a client go on while it moves to another node."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cli.client.api_client import ApiClient
from cli.client.credentials import CredentialStore

REQUESTS = 25


class Answer(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"{}")

    def log_message(self, *_):
        pass


@contextmanager
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Answer) as found:
        found.daemon_threads = True
        threading.Thread(target=found.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{found.server_port}"
        found.shutdown()


def test_threads_continue_while_the_client_moves_on(tmp_path):
    home = CredentialStore(tmp_path)
    with server() as one, server() as other, ApiClient(one, home) as api, ThreadPoolExecutor(4) as threads:
        with home.locked():
            home.keep_others(one, (other,))

        def ask():
            return [api.call_unsigned("GET", "/", dict) for _ in range(REQUESTS)]

        asked = [threads.submit(ask) for _ in range(4)]
        while not all(one.done() for one in asked):
            assert api.move_on(api.at)
        assert [one.result() for one in asked] == 4 * [REQUESTS * [{}]]
        assert not api.move_on("http://127.0.0.1:1"), "another thread has moved on"
