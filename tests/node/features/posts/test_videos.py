"""What pages with videos may load, and texts that templates and scripts write."""

import pytest

from node.features.posts.video_views import VideoView
from node.features.posts.videos import length_text, video_json
from tests.node.web.visitors import Visitor

POLICY = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob:; media-src 'self' blob:; "
    "connect-src 'self'; manifest-src 'self'; worker-src 'self'; form-action 'self'; base-uri 'none'; "
    "frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types heliograph"
)


@pytest.mark.slow
async def test_pages_with_videos_may_load_only_files_of_this_site(node):
    await node.sign_up("ada")
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        for path in ("/", "/reels", "/new"):
            assert (await visitor.get(path)).headers["Content-Security-Policy"] == POLICY


async def test_reels_are_for_signed_in_users(node):
    async with Visitor(node) as visitor:
        assert (await visitor.get("/reels", 303)).headers["Location"] == "/sign-in?next=%2Freels"
        await node.sign_up("ada")
        await visitor.sign_in("ada")
        assert "No reels yet" in (await visitor.get("/reels")).text


@pytest.mark.parametrize(
    ("seconds", "text"), [(0.9, "0:00"), (65.0, "1:05"), (3599.9, "59:59"), (3600.0, "1:00:00")]
)
def test_lengths_are_written_like_clocks(seconds, text):
    assert length_text(seconds) == text


@pytest.mark.parametrize(("seconds", "written"), [(12.0, "12"), (12.5, "12.5")])
def test_numbers_are_written_like_those_of_scripts(seconds, written):
    fields = dict.fromkeys(VideoView.__struct_fields__) | {"duration_s": seconds, "captions": ()}
    assert f'"duration_s":{written},' in video_json(VideoView(**fields))
