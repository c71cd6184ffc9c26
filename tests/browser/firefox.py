"""Drives Debian's Firefox, which Playwright cannot, with its own protocol: Marionette."""

import json
import socket
import subprocess
import time
from contextlib import contextmanager

TIMEOUT_S = 60
PREFERENCES = {
    "marionette.port": 0,  # a free one
    "media.autoplay.default": 0,  # allowed
    "network.dns.disabled": True,  # it would call its maker's hosts
    # Fewer processes start sooner.
    "fission.autostart": False,
    "dom.ipc.processPrelaunch.enabled": False,
    "browser.tabs.remote.separatePrivilegedContentProcess": False,
    "extensions.webextensions.remote": False,
}
# These run with the rights of the browser itself, which sees the requests of players and WebSockets too.
RECORD = """window.responses = [];
Services.obs.addObserver((subject) => {
  const { URI, protocolVersion, responseStatus } = subject.QueryInterface(Ci.nsIHttpChannel);
  window.responses.push([URI.filePath, protocolVersion, responseStatus]);
}, "http-on-examine-response");"""
RECORDED = "return window.responses.splice(0)"


class Firefox:
    def __init__(self, stream):
        self._stream = stream
        self._read()  # the greeting
        self._call("WebDriver:NewSession", acceptInsecureCerts=True)
        self._as_browser(RECORD)

    def goto(self, url):
        self._call("WebDriver:Navigate", url=url)

    def evaluate(self, function):
        """The result of a function in JavaScript, which may be asynchronous."""
        return self._call("WebDriver:ExecuteScript", script=f"return ({function})()", args=[])["value"]

    def set_input_files(self, selector, path):
        found = self._call("WebDriver:FindElement", using="css selector", value=selector)
        (element,) = found["value"].values()
        self._call("WebDriver:ElementSendKeys", id=element, text=str(path))

    def sign_in(self, url, person):
        self.goto(f"{url}/sign-in")
        self.evaluate(f"""async () => {{
            const form = document.querySelector("#password").form;
            form.username.value = "{person.name}";
            form.password.value = "{person.password}";
            await fetch(form.action, {{ method: "POST", body: new URLSearchParams(new FormData(form)) }});
        }}""")

    def responses(self):
        """The path, protocol and status of each response since the last call."""
        return [tuple(one) for one in self._as_browser(RECORDED)]

    def _as_browser(self, script):
        self._call("Marionette:SetContext", value="chrome")
        result = self._call("WebDriver:ExecuteScript", script=script, args=[], sandbox="system")["value"]
        self._call("Marionette:SetContext", value="content")
        return result

    def _call(self, command, **parameters):
        data = json.dumps([0, 1, command, parameters]).encode()
        self._stream.write(b"%d:%b" % (len(data), data))
        self._stream.flush()
        _, _, error, result = self._read()
        assert error is None, error
        return result

    def _read(self):
        digits = b""
        while (byte := self._stream.read(1)).isdigit():
            digits += byte
        return json.loads(self._stream.read(int(digits)))


@contextmanager
def firefox(program, profile):
    """A running Firefox with a new profile in this folder."""
    lines = [f"user_pref({json.dumps(name)}, {json.dumps(value)});\n" for name, value in PREFERENCES.items()]
    (profile / "user.js").write_text("".join(lines))
    command = [program, "--headless", "--marionette", "--remote-allow-system-access", "--no-remote"]
    command += ["--profile", str(profile)]
    with subprocess.Popen(command, env={"HOME": str(profile), "PATH": "/usr/bin:/bin"}) as process:
        try:
            port, until = profile / "MarionetteActivePort", time.monotonic() + TIMEOUT_S
            while not (port.exists() and port.read_text()):
                assert process.poll() is None and time.monotonic() < until, "Firefox did not start"
                time.sleep(0.1)
            address = "127.0.0.1", int(port.read_text())
            with socket.create_connection(address, TIMEOUT_S) as link, link.makefile("rwb") as stream:
                yield Firefox(stream)
        finally:
            process.terminate()
