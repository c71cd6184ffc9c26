"""An identity provider on loopback, whose tokens and faults a test chooses."""

import json
import threading
import time
from base64 import b64decode, urlsafe_b64encode
from collections import Counter
from contextlib import contextmanager, suppress
from hashlib import sha256
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from secrets import token_urlsafe
from urllib.parse import parse_qsl, unquote_plus, urlencode, urlsplit

import jwt
from cryptography.hazmat.primitives.asymmetric import ec

from cluster.clock import now_s
from node.runtime.settings import Oidc

CLIENT_ID = "heliograph"
DISCOVERY = "/.well-known/openid-configuration"
LOGOUT_EVENTS = {"http://schemas.openid.net/event/backchannel-logout": {}}


def present(fields):
    return {name: value for name, value in fields.items() if value is not None}


class FakeProvider(ThreadingHTTPServer):
    """Serves within `with FakeProvider() as provider:`."""

    request_queue_size = 128

    def __init__(self, tls=None, issuer=None):
        super().__init__(("127.0.0.1", 0), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.issuer = issuer or f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        self.secret = "s3cret: +/%&ü"
        self.is_down = False
        self.reuses_codes = False
        self.clock_ahead_s = 0
        self.userinfo = {}  # claims besides `sub`
        self.answers = {}  # path: (status, JSON or bytes[, headers]), in place of the usual response
        self.requests = Counter()  # by path
        self.metadata = {
            "issuer": self.issuer,
            "authorization_endpoint": f"{self.issuer}/authorize",
            "token_endpoint": f"{self.issuer}/token",
            "userinfo_endpoint": f"{self.issuer}/userinfo",
            "jwks_uri": f"{self.issuer}/keys",
            "token_endpoint_auth_methods_supported": ["client_secret_basic"],
        }
        self._grants = {}
        self._subjects = {}
        self._released = threading.Event()
        self._released.set()
        self.rotate()

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def settings(self, tmp_path, **changes):
        file = tmp_path / "oidc-secret"
        file.write_text(f"{self.secret}\n", "utf-8")
        return Oidc(
            **{"issuer": self.issuer, "client_id": CLIENT_ID, "client_secret_file": str(file)} | changes
        )

    def approve(self, authorization_url, sub, **claims):
        """Sign in as `sub`, and return the URL of the callback. A claim that is None is left out."""
        query = dict(parse_qsl(urlsplit(authorization_url).query))
        assert (query["client_id"], query["response_type"]) == (CLIENT_ID, "code")
        assert query["code_challenge_method"] == "S256" and "openid" in query["scope"].split()
        code = token_urlsafe(16)
        self._grants[code] = query, {"sub": sub, "nonce": query["nonce"], "auth_time": self._now_s()} | claims
        return f"{query['redirect_uri']}?{urlencode({'code': code, 'state': query['state']})}"

    def logout_token(self, **claims):
        return self.sign({"jti": token_urlsafe(16), "events": LOGOUT_EVENTS} | claims)

    def sign(self, claims):
        usual = {"iss": self.issuer, "aud": CLIENT_ID, "iat": self._now_s(), "exp": self._now_s() + 300}
        payload = json.dumps(present(usual | claims)).encode()
        key = self.key and jwt.Key.load(self.key, self.algorithm)
        return jwt.PyJWS().encode(payload, key, self.algorithm, self.header)

    def rotate(self, key=None, algorithm="ES256", has_id=True):
        """Publish a new key, and sign with it."""
        self.key, self.algorithm = key or ec.generate_private_key(ec.SECP256R1()), algorithm
        self.header = {"kid": token_urlsafe(8)} if has_id else {}
        public = jwt.get_algorithm_by_name(algorithm).to_jwk(self.key.public_key(), as_dict=True)
        self.keys = [public | self.header]

    @contextmanager
    def hanging(self):
        """Hold all responses back until the block ends."""
        self._released.clear()
        try:
            yield
        finally:
            self._released.set()

    def respond(self, path, authorization, form):
        self.requests[path] += 1
        self._released.wait()
        if self.is_down:
            return 503, b"<h1>Service unavailable</h1>"
        if path in self.answers:
            return self.answers[path]
        if path == "/token":
            return self._redeem(authorization, form)
        if path == "/userinfo":
            return 200, {"sub": self._subjects[authorization]} | self.userinfo
        documents = {DISCOVERY: present(self.metadata), "/keys": {"keys": self.keys}}
        return (200, documents[path]) if path in documents else (404, b"<h1>Not found</h1>")

    def _redeem(self, basic, form):
        client = form.get("client_id"), form.get("client_secret", "")
        if "client_secret_basic" in self.metadata["token_endpoint_auth_methods_supported"] and self.secret:
            client = tuple(map(unquote_plus, b64decode(basic).decode().split(":")))
        if client != (CLIENT_ID, self.secret):
            return 401, {"error": "invalid_client"}
        query, claims = (self._grants.get if self.reuses_codes else self._grants.pop)(form["code"], ({}, {}))
        challenge = urlsafe_b64encode(sha256(form["code_verifier"].encode()).digest()).decode().rstrip("=")
        if (query.get("code_challenge"), query.get("redirect_uri")) != (challenge, form["redirect_uri"]):
            return 400, {"error": "invalid_grant"}
        access_token = token_urlsafe()
        self._subjects[access_token] = claims["sub"]
        return 200, {"id_token": self.sign(claims), "access_token": access_token, "token_type": "Bearer"}

    def _now_s(self):
        return now_s() + self.clock_ahead_s


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        form = dict(parse_qsl(self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()))
        authorization = self.headers.get("Authorization", "").partition(" ")[2]
        status, content, *headers = self.server.respond(self.path, authorization, form)
        body = content if isinstance(content, bytes) else json.dumps(content).encode()
        date = self.date_time_string(time.time() + self.server.clock_ahead_s)
        with suppress(OSError):  # the client may have stopped waiting
            self.send_response_only(status)
            for name, value in ({"Date": date, "Content-Length": len(body)} | dict(*headers)).items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, *_):
        pass
