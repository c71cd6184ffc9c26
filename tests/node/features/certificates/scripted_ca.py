"""A CA on loopback that gives the answers which pebble cannot. It checks no signatures and no challenges."""

import json
import threading
from base64 import urlsafe_b64decode
from collections import defaultdict
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from werkzeug.serving import make_server
from werkzeug.wrappers import Request, Response

from node.runtime.settings import Acme
from tests.buckets import _Quiet
from tests.node.server.test_server import make_certificate

# The example of RFC 9773 §4.1.
ISSUER, SERIAL = bytes.fromhex("69885B6B87464041E1B37B847BA0AE2CDE01C8D4"), 0x87654321
FIRST_ID = "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE"


def answer(body, status=200, wait=None):
    headers = {} if wait is None else {"Retry-After": str(wait)}
    return Response(json.dumps(body), status, headers, content_type="application/json")


def fault(code):
    return {"type": f"urn:ietf:params:acme:error:{code}", "detail": "as scripted"}


def decoded(text):
    return urlsafe_b64decode(text + "==")


class ScriptedCa:
    """`script` has the next answers for each resource; None stands for the usual one. `requests` has the
    payloads that each has got."""

    def __init__(self):
        self.script, self.requests = defaultdict(list), defaultdict(list)
        self.url, self.pem, self.issued = "", b"", 0
        self.wants_binding, self.has_account, self.gives_advice = False, False, True

    def __call__(self, environ, start):
        request = Request(environ)
        resource, _, name = request.path[1:].partition("/")
        payload = json.loads(decoded(json.loads(request.data)["payload"]) or "{}") if request.data else name
        self.requests[resource].append(payload)
        script = self.script[resource]
        response = (script and script.pop(0)) or getattr(self, resource)(payload)
        response.headers["Replay-Nonce"] = "bm9uY2U"
        response.headers["Location"] = f"{self.url}/{'order' if resource == 'newOrder' else resource}"
        if resource == "finalize":
            self._issue(x509.load_der_x509_csr(decoded(payload["csr"])))
        return response(environ, start)

    def directory(self, _):
        names = ("newNonce", "newAccount", "newOrder", *(("renewalInfo",) * self.gives_advice))
        return answer({name: f"{self.url}/{name}" for name in names})

    def newNonce(self, _):
        return answer({})

    def newAccount(self, payload):
        if self.wants_binding and "externalAccountBinding" not in payload:
            return answer(fault("externalAccountRequired"), 400)
        if not self.has_account and payload.get("onlyReturnExisting"):
            return answer(fault("accountDoesNotExist"), 400)
        status, self.has_account = 200 if self.has_account else 201, True
        return answer({"status": "valid"}, status)

    def newOrder(self, _):
        links = {"authorizations": [f"{self.url}/authorization"], "finalize": f"{self.url}/finalize"}
        return answer({"status": "pending", **links}, 201)

    def pending(self, wait=None, **fields):
        challenge = {
            "type": "http-01",
            "status": "pending",
            "url": f"{self.url}/challenge",
            "token": "A" * 43,
        }
        return answer({"status": "pending", "challenges": [challenge | fields]}, wait=wait)

    def authorization(self, _):
        return (
            answer({"status": "valid"}) if len(self.requests["challenge"]) > self.issued else self.pending()
        )

    challenge = newNonce

    def order(self, _):
        return answer({"status": "valid", "certificate": f"{self.url}/certificate"})

    finalize = order

    def certificate(self, _):
        return Response(self.pem)

    def renewalInfo(self, _):
        return answer({"suggestedWindow": {"start": "2200-01-01T00:00:00Z", "end": "2200-01-02T00:00:00Z"}})

    def _issue(self, csr):
        name, now = x509.Name.from_rfc4514_string("CN=a.test"), datetime.now(UTC)
        builder = x509.CertificateBuilder(
            name, name, csr.public_key(), SERIAL + self.issued, now, now + timedelta(90)
        ).add_extension(x509.AuthorityKeyIdentifier(ISSUER, None, None), critical=False)
        issued = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
        self.pem, self.issued = issued.public_bytes(serialization.Encoding.PEM), self.issued + 1


@contextmanager
def scripted_ca(folder=None):
    """With a folder for its certificate it uses HTTPS, which is slower, and which the settings require."""
    ca, files = ScriptedCa(), folder and (str(folder / "ca.pem"), str(folder / "ca.key"))
    if folder:
        make_certificate(*map(Path, files))
    server = make_server("127.0.0.1", 0, ca, request_handler=_Quiet, ssl_context=files)
    ca.url = f"http{'s' * bool(folder)}://127.0.0.1:{server.server_port}"
    ca.settings = Acme("a.test", True, directory_url=f"{ca.url}/directory")
    ca.flags = folder and (
        *("acme.domain=a.test", f"acme.directory_url={ca.url}/directory", f"acme.root_cert={files[0]}"),
        *("acme.http_port=0", "http.host=127.0.0.1"),
    )
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    try:
        yield ca
    finally:
        server.shutdown()
