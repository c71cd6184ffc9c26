"""A push service on loopback, which decrypts what it gets, like the browser for which it is.

    with PushService() as service:
        # start nodes with the setting `service.allowed`
        device = service.new_device()
        ada.call("PUT", "/v1/push/subscription", json=device.subscription)
        message = device.wait_for(lambda one: "liked" in one["title"])

It checks what real push services check: the signature of the site (RFC 8292), the headers and the size
(RFC 8030). The decryption (RFC 8291) shares no code with the node's encryption.
"""

import hmac
import json
import threading
import time
from base64 import urlsafe_b64decode, urlsafe_b64encode
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import jwt
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

WAIT_S = 20.0
BODY_BYTES_MAX = 4096


def to_text(data):
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def to_bytes(text):
    return urlsafe_b64decode(text + "=" * (-len(text) % 4))


def _point(key):
    return key.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


def _derive(salt, material, info, length):
    """HKDF with SHA-256 (RFC 5869), for results of up to 32 bytes."""
    extracted = hmac.digest(salt, material, "sha256")
    return hmac.digest(extracted, info + b"\x01", "sha256")[:length]


def decrypt(body, private_key, auth):
    """The content of a message, as a browser finds it."""
    salt, size, length = body[:16], int.from_bytes(body[16:20], "big"), body[20]
    sender, sealed = body[21 : 21 + length], body[21 + length :]
    assert len(sealed) <= size
    secret = private_key.exchange(
        ec.ECDH(), ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), sender)
    )
    info = b"WebPush: info\0" + _point(private_key.public_key()) + sender
    material = _derive(auth, secret, info, 32)
    key = _derive(salt, material, b"Content-Encoding: aes128gcm\0", 16)
    nonce = _derive(salt, material, b"Content-Encoding: nonce\0", 12)
    content = AESGCM(key).decrypt(nonce, sealed, None).rstrip(b"\0")
    assert content.endswith(b"\x02")
    return content[:-1]


def decrypt_draft(headers, body, private_key, auth):
    """The content of a message in the older coding aesgcm."""
    salt = to_bytes(headers["encryption"].removeprefix("salt="))
    sender = to_bytes(_parameters(headers["crypto-key"], ";")["dh"])
    secret = private_key.exchange(
        ec.ECDH(), ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), sender)
    )
    material = _derive(auth, secret, b"Content-Encoding: auth\0", 32)
    context = b"P-256\0\0A" + _point(private_key.public_key()) + b"\0A" + sender
    key = _derive(salt, material, b"Content-Encoding: aesgcm\0" + context, 16)
    nonce = _derive(salt, material, b"Content-Encoding: nonce\0" + context, 12)
    padded = AESGCM(key).decrypt(nonce, body, None)
    return padded[2 + int.from_bytes(padded[:2], "big") :]


def _parameters(text, separator):
    return dict(one.strip().split("=", 1) for one in text.split(separator))


class Device:
    """A browser that has subscribed. `messages` are the decrypted contents, and `headers` those of their
    requests, oldest first."""

    def __init__(self, service, number):
        self.number = number
        self.messages = []
        self.headers = []
        self.attempts = 0
        self.status = 201  # of the next responses
        self.response_headers = {}
        self.delay_s = 0.0
        self._changed = service.changed
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._auth = number.to_bytes(16, "big")
        keys = {"p256dh": to_text(_point(self._key.public_key())), "auth": to_text(self._auth)}
        self.subscription = {"endpoint": f"{service.url}/{number}", "expirationTime": None, "keys": keys}

    def receive(self, headers, body):
        """Take a request, and return the status of the response."""
        with self._changed:
            self.attempts += 1
            status = self.status
            self._changed.notify_all()
        time.sleep(self.delay_s)
        if status < 300:
            with self._changed:
                if headers["content-encoding"] == "aesgcm":
                    self.messages.append(json.loads(decrypt_draft(headers, body, self._key, self._auth)))
                else:
                    self.messages.append(json.loads(decrypt(body, self._key, self._auth)))
                self.headers.append(headers)
                self._changed.notify_all()
        return status

    def wait_for(self, condition=lambda message: True, timeout_s=WAIT_S):
        """The first message, also of earlier ones, that fulfils the condition. Blocks the thread."""
        found = []

        def arrived():
            found[:] = [one for one in self.messages if condition(one)]
            return found

        with self._changed:
            assert self._changed.wait_for(arrived, timeout_s), f"not among {self.messages}"
        return found[0]

    def wait_for_attempts(self, count, timeout_s=WAIT_S):
        with self._changed:
            assert self._changed.wait_for(lambda: self.attempts >= count, timeout_s), self.attempts


class PushService:
    def __init__(self):
        self.changed = threading.Condition()
        self.devices = {}
        self.problems = []  # of requests that a real service would refuse
        self.public_keys = set()  # of the sites that have sent something
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), self._handler())
        self._server.daemon_threads = True
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        self.allowed = f"outgoing.allowed_hosts=127.0.0.1:{self._server.server_port}"

    def __enter__(self):
        self._thread = threading.Thread(target=self._server.serve_forever, kwargs={"poll_interval": 0.05})
        self._thread.start()
        return self

    def __exit__(self, *error):
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()

    def new_device(self):
        device = Device(self, len(self.devices) + 1)
        self.devices[f"/{device.number}"] = device
        return device

    def check(self, headers, body):
        """Raise an exception if a request is not as the standards want it."""
        assert len(body) <= BODY_BYTES_MAX
        assert int(headers["ttl"]) >= 0 and len(headers["topic"]) <= 32
        assert headers["urgency"] in ("very-low", "low", "normal", "high")
        scheme, _, parameters = headers["authorization"].partition(" ")
        assert (scheme, headers["content-encoding"]) in (("vapid", "aes128gcm"), ("WebPush", "aesgcm"))
        if scheme == "vapid":
            values = _parameters(parameters, ",")
        else:
            values = {"t": parameters, "k": _parameters(headers["crypto-key"], ";")["p256ecdsa"]}
        self.public_keys.add(values["k"])
        key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), to_bytes(values["k"]))
        claims = jwt.decode(values["t"], jwt.Key.load(key, "ES256"), audience=self.url)
        assert claims["exp"] <= time.time() + 24 * 3600

    def _handler(service):
        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                headers = {name.lower(): value for name, value in self.headers.items()}
                device = service.devices.get(self.path)
                try:
                    service.check(headers, body)
                    status = device.receive(headers, body) if device else 404
                except Exception as error:  # noqa: BLE001 (the test reports it)
                    service.problems.append(error)
                    status = 400
                self.send_response(status)
                for name, value in (device.response_headers if device else {}).items():
                    self.send_header(name, value)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *arguments):
                pass

        return Handler
