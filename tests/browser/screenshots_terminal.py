"""The screenshots of the command line. They show what the commands print to a pipe."""

import shlex
import subprocess
import sys
from html import escape
from pathlib import Path

from cli.demos.activity import PASSWORD, PEOPLE
from tests.browser.screenshots_camera import save
from tests.browser.screenshots_files import dated
from tests.cli.live import environment

MEMBER = PEOPLE[2]
PROGRAM = Path(sys.executable).with_name("heliograph")
COLUMNS = 108
WINDOW = """<body style="margin: 0"><pre style="margin: 0; padding: 20px; width: {columns}ch; color: #d8d8dc;
background: #1b1b1f; font: 14px/1.45 'DejaVu Sans Mono', monospace; white-space: pre-wrap">{text}</pre>"""
TREE = {"2024/Coast": "2024:06:15", "2024/First snow": "2024:11:30", "2025/Hills": "2025:09:20"}
PHOTOS_EACH = 4


def take_terminals(browser, url, folder):
    home = folder / "terminal"
    home.mkdir()
    variables = environment(HELIOGRAPH_URL=url, HELIOGRAPH_HOME=str(home / "sign-ins"), COLUMNS=str(COLUMNS))

    def run(line, stdin=""):
        return subprocess.run(
            [PROGRAM, *shlex.split(line)], cwd=home, env=variables, input=stdin, text=True, check=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        ).stdout  # fmt: skip

    def take(name, *lines):
        text = "\n".join(
            f'<b style="color: #8fd6a0">$ heliograph {escape(line)}</b>\n{escape(run(line))}'
            for line in lines
        )
        page = browser.new_page()
        page.set_content(WINDOW.format(columns=COLUMNS, text=text))
        save(page, name, page.locator("pre").bounding_box())
        page.close()

    run(f"login {MEMBER} --password-stdin", f"{PASSWORD}\n")
    (home / "dusk.jpg").write_bytes(dated(140, "2025:09:21"))
    take("terminal", "post dusk.jpg --caption 'Last light #dusk'", "follow lena", "feed --limit 2")
    for place, (path, day) in enumerate(TREE.items()):
        (home / "Club" / path).mkdir(parents=True)
        for number in range(150 + place * PHOTOS_EACH, 150 + (place + 1) * PHOTOS_EACH):
            (home / "Club" / path / f"IMG_{number:04}.jpg").write_bytes(dated(number, day))
    (home / "Club" / "minutes.txt").write_text("The club met at the bridge.\n")
    take("folders", "album import Club", "album list")
