"""What the web app's player shows of ordinary videos, in Chromium and in Debian's Firefox."""

import shutil

import pytest

from tests.browser.firefox import firefox
from tests.browser.test_videos import post_video
from tests.node.features.video.sample_videos import video
from tests.node.features.video.test_workers import matrix

# Plays the video of the page to its end. Returns its size, and which corners are red.
WATCH = """async () => {
  const until = async (condition) => {
    for (let tries = 0; !condition(); tries += 1) {
      if (tries === 400) throw new Error(`not in time: ${condition}`);
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  };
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


@pytest.fixture(params=["chromium", "firefox"])
def watch(request, tmp_path_factory, url):
    """Plays the video of a post."""
    if request.param == "chromium":
        with request.getfixturevalue("visit")() as browser:
            page = browser.page()
            yield lambda post: (page.goto(f"{url}/p/{post['id']}"), page.evaluate(WATCH))[1]
    else:
        program = shutil.which("firefox-esr")
        assert program, "install Debian's firefox-esr, and libavcodec59 for H.264"
        with firefox(program, tmp_path_factory.mktemp("firefox")) as page:
            yield lambda post: (page.goto(f"{url}/p/{post['id']}"), page.evaluate(WATCH))[1]


def test_an_upright_video_of_a_phone_plays_upright(watch, people, tmp_path):
    clip = video(tmp_path / "a.mp4", (320, 180), seconds=2, turn=matrix(0, 1, -1, 0))
    seen = watch(post_video(people("ada"), clip.read_bytes()))
    assert seen == {"size": [180, 320], "red": ["topRight"], "seconds": 2}


def test_a_screen_recording_plays_through_its_pause(watch, people, tmp_path):
    times = [*range(0, 1000, 100), *range(11_000, 12_000, 100)]
    clip = video(tmp_path / "a.mp4", times=times, rate=10)
    assert watch(post_video(people("ada"), clip.read_bytes()))["seconds"] == 12
