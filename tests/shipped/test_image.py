"""Builds the Dockerfile with Buildah, and runs the image's command with its user, variables and volume.

No registry is needed: a new Debian with a copy of this Python stands in for the base image. Buildah runs each
command in a chroot, which needs no container runtime, so published ports and limits are not tested.
"""

import json
import re
import shlex
import shutil

import pytest

from bench.content.pictures import photograph
from tests.shipped.debian import BUILD_TIMEOUT_S, ROOT, VARIABLES, cached_tree, needs_debian, output_of
from tests.test_compose import DOCKERFILE, of_image

# The mounts, the network and the processes of Buildah end with these namespaces.
ISOLATED = ("unshare", "--mount", "--net", "--pid", "--mount-proc", "--kill-child")
SCRIPT = """
ip link set lo up
buildah() { command buildah --root "$PWD/root" --runroot "$PWD/run" --storage-driver overlay "$@"; }

# Like the real base, this one cannot compile.
tar --directory "$TREE" --create --file base.tar \\
    --exclude=./usr/{include,lib/gcc,lib/git-core,share/doc,share/locale,share/man,share/perl} .
base=$(buildah from scratch)
buildah add --quiet $base base.tar /
buildah config --env PATH=/usr/local/bin:/usr/sbin:/usr/bin $base
buildah commit --quiet --rm $base "docker.io/library/$BASE" >&2

buildah build --pull-never --format docker --build-arg 'EXTRAS=[video,jxl]' --tag heliograph "$SOURCES" >&2
node=$(buildah from --pull-never heliograph)
inside() { buildah run --volume "$PWD/shared:/mnt" --env HELIOGRAPH_HOME=/mnt/home $node -- "$@"; }
start() {
    inside sh -c "echo \\$\\$ > /mnt/pid; exec $COMMAND" >&2 &
    until inside sh -c "$HEALTHCHECK" 2> /dev/null; do kill -0 $!; sleep 0.5; done
}
stop() { kill -TERM $(cat shared/pid); wait $!; }

start
inside id -u > uid
link=$(inside heliograph site show 2>&1 | grep -o 'http[^ ]*/setup/[^ ]*')
inside sh -c "echo 'a good long one' | heliograph login ada --password-stdin --sign-up --invitation $link"
inside heliograph post /mnt/photo.jpg --caption 'From the image'
inside sh -c 'echo a long passphrase > /mnt/passphrase'
inside heliograph backup create /backups --passphrase-file /mnt/passphrase
stop
start
inside heliograph feed > feed
inside heliograph doctor --json > findings || [ $? = 1 ]
stop
"""


@needs_debian
@pytest.mark.skipif(
    not all(shutil.which(program, path=VARIABLES["PATH"]) for program in ("buildah", "ip")),
    reason="needs the packages buildah and iproute2",
)
@pytest.mark.proof
@pytest.mark.release
def test_the_image_serves_and_keeps_a_photo(tmp_path):
    (base,) = set(re.findall(r"(?m)^FROM (\S+)", DOCKERFILE))
    (tmp_path / "shared").mkdir()
    (tmp_path / "shared").chmod(0o777)
    (tmp_path / "shared/photo.jpg").write_bytes(photograph((800, 600)))
    variables = VARIABLES | {
        "BUILDAH_ISOLATION": "chroot",
        "BASE": base,
        "TREE": str(cached_tree()),
        "SOURCES": str(ROOT),
        "COMMAND": shlex.join([*of_image("ENTRYPOINT"), *of_image("CMD")]),
        "HEALTHCHECK": shlex.join(of_image("  CMD")),
    }
    try:
        output_of(*ISOLATED, "bash", "-ec", SCRIPT, cwd=tmp_path, env=variables, timeout_s=BUILD_TIMEOUT_S)
    finally:
        (tmp_path / "base.tar").unlink(missing_ok=True)
        shutil.rmtree(tmp_path / "root", ignore_errors=True)
    assert (tmp_path / "uid").read_text() == "10001\n"
    assert "From the image" in (tmp_path / "feed").read_text()
    fine = {finding["check"] for finding in json.loads((tmp_path / "findings").read_text()) if finding["ok"]}
    assert {"videos", "backup"} <= fine
