"""Chromium and Debian's Firefox over HTTP/2: they play and upload videos, seek, and follow live events."""

import json
import shutil
from urllib.parse import urlsplit

import pytest

from tests.browser.firefox import firefox
from tests.browser.test_club import wait_for
from tests.browser.test_videos import playable, post_video
from tests.node.features.video.sample_videos import video
from tests.node.features.video.test_workers import matrix
from tests.node.server.large_video import GREY_PER_S, large_video

STREAMING = "/api/v1/streaming"
UNTIL = """async (condition) => {
  for (let tries = 0; !condition(); tries += 1) {
    if (tries === 500) throw new Error(`not in time: ${condition}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}"""
# Plays the video of the page to its end. Returns its size, and which corners are red.
WATCH = """async () => {
  await until(() => document.querySelector("html[data-ready] video-player video"));
  const video = document.querySelector("video-player video");
  video.muted = true;
  const space = new KeyboardEvent("keydown", { key: " ", bubbles: true });
  if (video.paused) video.closest("video-player").dispatchEvent(space);
  await until(() => video.currentTime > 0.1);
  const canvas = new OffscreenCanvas(20, 20).getContext("2d");
  canvas.drawImage(video, 0, 0, 20, 20);
  const corners = { topLeft: [1, 1], topRight: [18, 1], bottomLeft: [1, 18], bottomRight: [18, 18] };
  const red = Object.keys(corners).filter((name) => {
    const [r, g] = canvas.getImageData(...corners[name], 1, 1).data;
    return r > g + 100;
  });
  video.playbackRate = 2;
  await until(() => video.played.end(video.played.length - 1) > video.duration - 0.3);
  return { size: [video.videoWidth, video.videoHeight], red, seconds: Math.round(video.duration) };
}"""
# Moves the player's slider to each of these seconds, and returns the grey of the stripe that is shown there.
SEEK = """async (...seconds) => {
  await until(() => document.querySelector("html[data-ready] video-player video"));
  const player = document.querySelector("video-player");
  const [video, slider] = player.querySelectorAll("video, input");
  const toggle = () => player.dispatchEvent(new KeyboardEvent("keydown", { key: " " }));
  if (video.paused) toggle();
  await until(() => video.currentTime > 0.1);
  const canvas = new OffscreenCanvas(1, 1).getContext("2d"), greys = [];
  for (const second of seconds) {
    slider.value = second;
    slider.dispatchEvent(new Event("input"));
    await until(() => !video.seeking && video.currentTime > second + 0.2 && video.currentTime < second + 2);
    canvas.drawImage(video, 8, 8, 1, 1, 0, 0, 1, 1);
    greys.push(canvas.getImageData(0, 0, 1, 1).data[1]);
  }
  toggle();
  return greys;
}"""
# Opens the WebSocket of Mastodon's API next to the page's own stream of events.
LISTEN = """async (token) => {
  await until(() => "live" in document.documentElement.dataset);
  const socket = new WebSocket(`wss://${location.host}/api/v1/streaming?stream=user`, token);
  socket.onmessage = ({ data }) => (document.body.dataset.heard += data);
  await until(() => socket.readyState === WebSocket.OPEN);
}"""
HEARD = """() => until(() => document.querySelector(".likers .count").textContent === "1"
  && document.body.dataset.heard?.includes("favourite"))"""
# Of a request that the service worker leaves alone: for others, browsers do not tell pages the protocol.
PROTOCOL = """async () => {
  const { url } = await fetch("/healthz").then((answer) => answer.text().then(() => answer));
  await until(() => performance.getEntriesByName(url).length);
  return performance.getEntriesByName(url)[0].nextHopProtocol;
}"""
POST = """async () => {
  const form = document.querySelector("new-post form");
  [...form.querySelectorAll("button")].find((one) => one.textContent.trim() === "Post").click();
}"""


class Chromium:
    """A page of Chromium with the methods of `Firefox`."""

    def __init__(self, browser):
        page = browser.page()
        self.goto, self.evaluate, self.set_input_files = page.goto, page.evaluate, page.set_input_files
        self.sign_in = lambda _url, person: browser.open_session(person)
        self._responses = []
        tools = browser.context.new_cdp_session(page)
        tools.on("Network.responseReceived", self._record)
        tools.on("Network.webSocketHandshakeResponseReceived", self._record_socket)
        tools.send("Network.enable")

    def _record(self, event):
        answer = event["response"]
        if answer["url"].startswith("https:") and not answer.get("fromServiceWorker"):
            self._responses.append((urlsplit(answer["url"]).path, answer["protocol"], answer["status"]))

    def _record_socket(self, event):
        status = event["response"]["status"]  # HTTP/1.1 would switch protocols with 101
        self._responses.append((STREAMING, "h2" if status == 200 else "http/1.1", status))

    def responses(self):
        return self._responses


@pytest.fixture(scope="module")
def shared_firefox(tmp_path_factory):
    program = shutil.which("firefox-esr")
    assert program, "install Debian's firefox-esr, and libavcodec59 for H.264"
    with firefox(program, tmp_path_factory.mktemp("firefox")) as page:
        yield page


@pytest.fixture(params=["chromium", "firefox"])
def page(request):
    if request.param == "chromium":
        with request.getfixturevalue("visit")() as browser:
            yield Chromium(browser)
    else:
        page = request.getfixturevalue("shared_firefox")
        yield page
        page.goto("about:blank")
        page.responses()  # the next test begins without any


def run(page, function, *arguments):
    """Return the result of a function in JavaScript, which may use `until`."""
    call = f"({function})(...{json.dumps(arguments)})"
    return page.evaluate(f"() => {{ const until = {UNTIL}; return {call}; }}")


@pytest.fixture
def watch(page, url):
    """Plays the video of a post."""
    return lambda post: (page.goto(f"{url}/p/{post['id']}"), run(page, WATCH))[1]


@pytest.mark.release
def test_an_upright_video_of_a_phone_plays_upright(watch, people, tmp_path):
    clip = video(tmp_path / "a.mp4", (320, 180), seconds=2, turn=matrix(0, 1, -1, 0))
    seen = watch(post_video(people("ada"), clip.read_bytes()))
    assert seen == {"size": [180, 320], "red": ["topRight"], "seconds": 2}


@pytest.mark.release
def test_a_screen_recording_plays_through_its_pause(watch, people, tmp_path):
    times = [*range(0, 1000, 100), *range(11_000, 12_000, 100)]
    clip = video(tmp_path / "a.mp4", times=times, rate=10)
    assert watch(post_video(people("ada"), clip.read_bytes()))["seconds"] == 12


@pytest.mark.release
def test_a_large_video_is_posted_sought_in_and_liked_over_http2(page, people, url, tmp_path):
    ada, bob = people("ada"), people("bob")
    page.sign_in(url, ada)
    page.goto(f"{url}/new")
    assert run(page, PROTOCOL) == "h2"
    run(page, "() => until(() => 'ready' in document.documentElement.dataset)")
    clip = large_video(tmp_path / "large.mp4")
    page.set_input_files("#files", clip)
    run(page, "() => until(() => document.querySelector('.piece'))")
    run(page, POST)
    wait_for(ada.feed)
    post = playable(ada, ada.feed()[0])
    assert ada.http.get(post["media"][0]["urls"]["original"]).content == clip.read_bytes()

    page.goto(f"{url}/p/{post['id']}")
    seconds = [grey / GREY_PER_S for grey in run(page, SEEK, 25, 13)]
    assert seconds == pytest.approx([25.5, 13.5], abs=1)
    run(page, LISTEN, ada.token)
    bob.call("POST", f"/v1/posts/{post['id']}/like")
    run(page, HEARD)

    responses = page.responses()
    assert {protocol for _, protocol, _ in responses} == {"h2"}
    assert {(STREAMING, "h2", 200), ("/v1/events", "h2", 200)} <= set(responses)
    assert any(path.startswith("/v1/uploads/") and status == 204 for path, _, status in responses)
    assert any(path.endswith(".mp4") and status == 206 for path, _, status in responses)
