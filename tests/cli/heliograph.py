"""`python -m tests.cli.heliograph`: the `heliograph` command, even if it is not on the PATH."""

import gc
import sys

from cli.main import main

if sys.argv[1:3] == ["node", "run"]:
    gc.disable()  # as the command does for its imports
    from tests import late

    late.install()

main(prog_name="heliograph")
