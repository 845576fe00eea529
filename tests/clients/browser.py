"""Headless Chromium, driven over the WebDriver protocol. Elements are found as a user finds them: by their visible text or label."""
import base64
import functools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tarfile
import tempfile
import time
import urllib.error
import urllib.request

from node import WAIT_S, free_port, pause_between_polls

AXE_VERSION = "4.14.1"
# The headless shell is the same engine without the browser's own interface, and needs a third of the CPU time.
HEADLESS_SHELL = shutil.which("chromium-headless-shell")
ELEMENT = "element-6066-11e4-a52e-4f735466cecf"
TAB, ENTER, ESCAPE = "\ue004", "\ue007", "\ue00c"
FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
         "--disable-sync", "--disable-dev-shm-usage", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
FIND = """
const [selector, text] = arguments, scope = document.querySelector("dialog[open]") ?? document;
const nameOf = (element) => element.getAttribute("aria-label") ?? element.innerText.trim();
return [...scope.querySelectorAll(selector)].find((element) => element.checkVisibility() && (text === null || nameOf(element) === text));
"""


@functools.cache
def axe_source():
    """The script of axe-core, or None if it is not in the cache and npm cannot fetch it."""
    folder = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "weir")
    archive = folder / f"axe-core-{AXE_VERSION}.tgz"
    try:
        if not archive.exists():
            folder.mkdir(parents=True, exist_ok=True)
            with tempfile.TemporaryDirectory(dir=folder) as scratch:
                subprocess.run(["npm", "pack", f"axe-core@{AXE_VERSION}"], cwd=scratch, capture_output=True, check=True, timeout=WAIT_S)
                pathlib.Path(scratch, archive.name).rename(archive)
    except (OSError, subprocess.SubprocessError):
        return None
    with tarfile.open(archive) as package:
        return package.extractfile("package/axe.min.js").read().decode()


class WebDriverError(Exception):
    pass


class Browser:
    def __enter__(self):
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        self.http = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        self.folder = tempfile.mkdtemp(prefix="weir-test-")
        self.driver = subprocess.Popen(["chromedriver", f"--port={port}", "--silent"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                                       start_new_session=True)
        flags = [*FLAGS, f"--user-data-dir={self.folder}", *(["--no-sandbox"] if os.geteuid() == 0 else [])]
        try:
            self.wait(lambda: self.call("GET", "/status")["ready"], "chromedriver")
            self.url += "/session/" + self.call("POST", "/session", capabilities={"alwaysMatch": {
                "browserName": "chrome-headless-shell" if HEADLESS_SHELL else "chrome",
                "goog:chromeOptions": {"binary": HEADLESS_SHELL or shutil.which("chromium"), "args": flags},
                "goog:loggingPrefs": {"browser": "WARNING"}, "timeouts": {"script": WAIT_S * 1000}}})["sessionId"]
            self.resize(1280, 800)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        os.killpg(self.driver.pid, signal.SIGKILL)
        self.driver.wait()
        shutil.rmtree(self.folder, ignore_errors=True)

    def call(self, method, path, **body):
        request = urllib.request.Request(self.url + path, json.dumps(body).encode() if method == "POST" else None, method=method)
        try:
            with self.http.open(request, timeout=3 * WAIT_S) as response:
                return json.load(response)["value"]
        except urllib.error.HTTPError as error:
            raise WebDriverError(json.load(error)["value"]["message"]) from None

    def devtools(self, command, **parameters):
        return self.call("POST", "/goog/cdp/execute", cmd=command, params=parameters)

    def run(self, script, *arguments):
        return self.call("POST", "/execute/sync", script=script, args=arguments)

    def wait(self, condition, what):
        """Returns the condition's first true value. A page that is changing may make it fail meanwhile."""
        began, failure = time.monotonic(), None
        while (waited := time.monotonic() - began) < WAIT_S:
            try:
                if result := condition():
                    return result
            except (WebDriverError, OSError) as error:
                failure = error
            pause_between_polls(waited)
        page = self.text() if "/session/" in self.url else ""
        raise AssertionError(f"timed out waiting for {what} ({failure}); the page shows:\n{page[:1500]}")

    def open(self, url):
        self.call("POST", "/url", url=url)

    def reload(self):
        self.call("POST", "/refresh")

    def resize(self, width, height):
        self.devtools("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)

    def text(self, selector="body"):
        return self.run("return [...document.querySelectorAll(arguments[0])].map((e) => e.innerText).join('\\n')", selector)

    def sees(self, *texts, within="body"):
        self.wait(lambda: all(text in shown for shown in [self.text(within)] for text in texts), f"{texts} in {within}")

    def count(self, selector):
        return self.run("return document.querySelectorAll(arguments[0]).length", selector)

    def act(self, action, selector, text=None, **body):
        """Waits for the element, which must be in the open dialog if there is one."""
        def attempt():
            element = self.run(FIND, selector, text)
            return element and self.call("POST", f"/element/{element[ELEMENT]}/{action}", **body) is None
        self.wait(attempt, f"{text or selector} to {action}")

    def click(self, name):
        self.act("click", "a, button, label", name)

    def fill(self, **values):
        for name, value in values.items():
            self.act("clear", f"[name={name}]")
            self.call("POST", f"/element/{self.run(FIND, f'[name={name}]', None)[ELEMENT]}/value", text=value)

    def choose(self, name, value):
        option = self.wait(lambda: self.run("return document.querySelector(arguments[0])", f"[name={name}] [value='{value}']"), name)
        self.call("POST", f"/element/{option[ELEMENT]}/click")

    def press(self, keys):
        strokes = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self.call("POST", "/actions", actions=[{"type": "key", "id": "keyboard", "actions": strokes}])

    def screenshot(self, path):
        pathlib.Path(path).write_bytes(base64.b64decode(self.call("GET", "/screenshot")))

    def errors(self, expected=None):
        """What the page has logged since the last call, including policy violations. `expected` matches failed requests to leave out."""
        return [entry["message"] for entry in self.call("POST", "/se/log", type="browser")
                if not (expected and entry.get("source") == "network" and re.search(expected, entry["message"]))]

    def accessibility_violations(self):
        if not self.run("return 'axe' in window"):
            self.run(axe_source())
        return self.run("return axe.run({preload: false, resultTypes: ['violations']}).then((result) => result.violations.map("
                        "(violation) => `${violation.id}: ${violation.nodes[0].html} ${violation.nodes[0].failureSummary}`))")
