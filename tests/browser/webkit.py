"""Drives Debian's WebKitGTK, which has Safari's engine, with WebDriver.

Its driver neither reports script errors nor runs a script before those of a page. So the browser reaches the
site through nginx, which puts script_errors.js at the top of every page. Errors in workers are not collected.
"""

import os
import shutil
import signal
import subprocess
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from selenium.common import exceptions
from selenium.webdriver import Remote, WebKitGTKOptions
from selenium.webdriver.common.by import By
from selenium.webdriver.common.proxy import Proxy, ProxyType
from selenium.webdriver.common.utils import is_connectable
from selenium.webdriver.remote.client_config import ClientConfig
from selenium.webdriver.remote.file_detector import UselessFileDetector
from selenium.webdriver.remote.remote_connection import RemoteConnection
from selenium.webdriver.support.wait import WebDriverWait

from tests.chaos.processes import free_port

TIMEOUT_S = 60
POLL_INTERVAL_S = 0.1
PATH = "/usr/bin:/bin:/usr/sbin"
COLLECTOR = Path(__file__).with_name("script_errors.js")
IS_LOADED = "document.readyState === 'complete'"
NOT_YET = (
    exceptions.StaleElementReferenceException,
    exceptions.ElementNotInteractableException,
    exceptions.ElementClickInterceptedException,
    exceptions.NoSuchFrameException,  # during a navigation
)
NGINX = """
daemon off; master_process off; pid pid; events {{}}
http {{
  access_log off; client_max_body_size 0; types {{ text/html html; text/javascript js; }}
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  proxy_http_version 1.1; proxy_buffering off;
  proxy_set_header Host $http_host; proxy_set_header Accept-Encoding "";
  proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection;
  sub_filter '<head>' '<head><script src="/script_errors.js"></script>';
  server {{
    listen 127.0.0.1:{port};
    location = /script_errors.js {{ alias "{collector}"; }}
    location / {{ {source}; }}
  }}
}}
"""


class WebKit:
    """A window. Its methods wait for their element: the first visible one with a CSS selector and a text."""

    def __init__(self, driver, url):
        self.driver, self.url = driver, url

    def goto(self, path):
        self.driver.get(self.url + path)
        self.arrive()

    def arrive(self, selector="body"):
        """Wait for a page with this element, and for its scripts."""
        self.find(f"html[data-collects-errors][data-ready] {selector}", where=IS_LOADED)

    def wait(self, condition, description):
        wait = WebDriverWait(self.driver, TIMEOUT_S, POLL_INTERVAL_S, NOT_YET)
        return wait.until(lambda _: condition(), description)

    def find(self, selector, text="", where="true"):
        """Return the element. `where` is a further condition on `element`, in JavaScript."""
        script = f"""return [...document.querySelectorAll(arguments[0])].find((element) =>
            element.checkVisibility() && (element.ariaLabel ?? element.textContent).includes(arguments[1])
            && ({where}))"""
        description = f"no {selector} with the text {text!r} where {where}"
        return self.wait(lambda: self.driver.execute_script(script, selector, text), description)

    def click(self, selector, text=""):
        def attempt():
            element = self.find(selector, text, where="!element.disabled")
            # The driver would leave the element under the tab bar.
            scroll = "arguments[0].scrollIntoView({ block: 'center', behavior: 'instant' })"
            self.driver.execute_script(scroll, element)
            element.click()
            return True

        self.wait(attempt, f"cannot click {selector} with the text {text!r}")

    def fill(self, selector, text):
        self.find(selector).send_keys(text)

    def choose_files(self, selector, *paths):
        self.driver.find_element(By.CSS_SELECTOR, selector).send_keys("\n".join(map(str, paths)))

    def errors(self):
        """Return the script errors of all pages so far."""
        return self.driver.execute_script("return window.name").splitlines()


@contextmanager
def webkit(folder, site):
    """Yield a narrow window for a site, which is a node's URL or a folder. Fails after script errors."""
    missing = [name for name in ("WebKitWebDriver", "Xvfb", "nginx") if not shutil.which(name, path=PATH)]
    assert not missing, f"{missing} must be installed: run `make test-web-programs`"
    options = WebKitGTKOptions()
    options.binary_location = str(max(Path("/usr/lib").glob("*/webkit*gtk-*/MiniBrowser")))
    options.add_argument("--automation")
    with ExitStack() as stack:
        port = free_port()
        source = f'root "{site}"' if isinstance(site, Path) else f"proxy_pass {site}"
        (folder / "nginx.conf").write_text(NGINX.format(port=port, collector=COLLECTOR, source=source))
        stack.enter_context(_serving(folder, port, "nginx", "-p", folder, "-c", "nginx.conf", "-e", "stderr"))
        display = stack.enter_context(_display())
        driver_port = free_port()
        command = "dbus-run-session", "WebKitWebDriver", f"--port={driver_port}"
        stack.enter_context(_serving(folder, driver_port, *command, DISPLAY=display))
        # Unlike Selenium's other drivers, Remote downloads nothing.
        config = ClientConfig(
            f"http://127.0.0.1:{driver_port}",
            proxy=Proxy({"proxyType": ProxyType.DIRECT}),
            timeout=2 * TIMEOUT_S,
        )
        driver = stack.enter_context(Remote(RemoteConnection(client_config=config), options=options))
        driver.file_detector = UselessFileDetector()  # The browser reads files itself.
        driver.set_window_size(480, 900)
        window = WebKit(driver, f"http://127.0.0.1:{port}")
        try:
            yield window
        except exceptions.TimeoutException:
            driver.save_screenshot(folder / "failure.png")
            raise
        finally:
            assert not window.errors(), "\n".join(["script errors:", *window.errors()])


@contextmanager
def _display():
    """Yield the name of a new X display. Xvfb chooses it, because `xvfb-run` races with other tests."""
    command = ["Xvfb", "-displayfd", "1", "-nolisten", "tcp", "-noreset"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            yield f":{int(process.stdout.readline())}"
        finally:
            process.terminate()


@contextmanager
def _serving(home, port, *command, **variables):
    """Run a program that listens on the port, and end it with its children."""
    environment = {"HOME": str(home), "PATH": PATH, "LANG": "C.UTF-8", **variables}
    with subprocess.Popen(command, env=environment, start_new_session=True) as process:
        try:
            wait = WebDriverWait(None, TIMEOUT_S, POLL_INTERVAL_S)
            wait.until(lambda _: process.poll() is not None or is_connectable(port, "127.0.0.1"))
            assert process.poll() is None, f"{command} did not start"
            yield
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGTERM)
