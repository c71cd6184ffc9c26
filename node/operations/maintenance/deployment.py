"""How this node is installed, and the advice that fits: for the service, for the image, or run by hand."""

import os
import shlex
import sys
from pathlib import Path
from typing import Final

import msgspec

from node.runtime.settings import Settings
from storage import presence

# Heliograph is not on PyPI, so advice names the packages of an extra (setup.cfg), and never the extra.
EXTRAS: Final = {
    "video": ("av>=19.2,<20",),
    "jxl": ("pillow-jxl-plugin>=1.3.8",),
    "classifier": ("onnxruntime>=1.24.1",),
    "picture-search": (
        "onnxruntime>=1.24.1",
        "onnx>=1.20",
        "sentencepiece>=0.2.1",
        "safetensors>=0.6.2",
        "huggingface_hub>=2.9",
        "tqdm>=4.67",
    ),
}
WITHOUT_WHEELS: Final = ("jxl", "classifier", "picture-search") if sys.version_info >= (3, 15) else ()
IMAGE_MARKER: Final = Path(sys.prefix, "is-image")  # the Dockerfile creates it
LOCKS: Final = (  # in a checkout, and where pip installs it
    Path(__file__).parents[3] / "requirements.lock",
    Path(sys.prefix, "share/heliograph/requirements.lock"),
)


class Deployment(msgspec.Struct, frozen=True):
    """Phrases for advice."""

    restart: str
    domain: str
    backups: str
    access: str  # to a file
    open_files: str  # with the field `needed`

    def install(self, extra: str) -> str:
        """Return how to add an extra."""
        if self is IMAGE:
            return (
                f"write EXTRAS=[{extra}] into the file .env, with any extras that the image has now, and run "
                f"`docker compose up -d --build`; without Compose, use `--build-arg EXTRAS='[{extra}]'`"
            )
        if extra in WITHOUT_WHEELS:
            packages = shlex.join(EXTRAS[extra])
            return f"install Heliograph with Python 3.14, and add {packages}; this Python has no build of it"
        lock = [word for path in LOCKS if presence.exists(path) for word in ("--constraint", str(path))][:2]
        sudo = [] if self is not SERVICE and os.access(sys.prefix, os.W_OK) else ["sudo"]
        words = [*sudo, sys.executable, "-m", "pip", "install", *lock, *EXTRAS[extra]]
        return f"run `{shlex.join(words)}`, and {self.restart}"


SERVICE: Final = Deployment(
    restart="run `sudo systemctl restart heliograph`",
    domain="run `sudo heliograph setup --domain NAME`",
    backups="run `sudo heliograph setup --backups FOLDER` with a folder on another disk",
    access="see that the file exists, and run `sudo heliograph setup`",
    open_files=(
        "run `sudo heliograph setup`, which sets LimitNOFILE={needed} or more (if systemd runs in a "
        "container, raise that container's limit too)"
    ),
)
IMAGE: Final = Deployment(
    restart="create the container again (`docker compose up -d`)",
    domain="set DOMAIN in the file .env of `docker compose`",
    backups="set HELIOGRAPH_BACKUP_DESTINATION to /backups, or run `heliograph backup create /backups`",
    access="mount the file into the container, and let the user 10001 read it",
    open_files="give the container `--ulimit nofile={needed}` (in compose.yaml: ulimits)",
)
BY_HAND: Final = Deployment(
    restart="restart the node",
    domain="run the node with --domain",
    backups="set backup.destination to a folder on another disk, or run `heliograph backup create FOLDER`",
    access="restore the file, or let the node's user read it",
    open_files="allow {needed} in /etc/security/limits.conf, or under systemd with LimitNOFILE={needed}",
)


def deployment_of(settings: Settings) -> Deployment:
    """The service is recognised by its file of settings, which is next to the folder of its unit."""
    if presence.exists(IMAGE_MARKER):
        return IMAGE
    files = {Path(source) for source in settings.sources.values() if source.endswith("/etc/heliograph.toml")}
    is_service = any(presence.exists(file.parent / "systemd/system/heliograph.service") for file in files)
    return SERVICE if is_service else BY_HAND
