"""The upload page skips the clips of Live Photos under any name, and no other video."""

import pytest

from tests.browser.albums.test_adding import new_album
from tests.cli.user.folders import live_export

pytestmark = pytest.mark.no_service_worker

ADD_INPUT = """() => document.body.append(
    Object.assign(document.createElement("input"), { id: "export", type: "file", webkitdirectory: true }))"""
SELECT = """async (input) => {
    const script = performance.getEntriesByType("resource").find(({ name }) => name.includes("upload_files"));
    const { listFiles, selectFiles } = await import(script.name);
    const { selected, skipped } = await selectFiles((await listFiles([...input.files], /^$/)).files, /^$/);
    return [selected.map(({ file }) => file.name), skipped.live];
}"""


def test_only_clips_are_skipped(visit, people, tmp_path):
    folder, kept, clips = live_export(tmp_path)
    ada = people("ada")
    with visit() as desk:
        page = desk.sign_in(ada, f"{new_album(ada)}/add")
        page.wait_for_selector("photo-uploader:defined")
        page.evaluate(ADD_INPUT)
        page.set_input_files("#export", folder)
        names, skipped = page.locator("#export").evaluate(SELECT)
    assert (sorted(names), skipped) == (kept, len(clips))
