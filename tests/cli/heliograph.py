"""`python -m tests.cli.heliograph`: the `heliograph` command, even if it is not on the PATH."""

import gc
import sys

from cli.main import main

if sys.argv[1:3] == ["node", "run"]:
    gc.disable()  # as the command does for its imports
    from tests import few_partitions, late, quick

    few_partitions.install()
    late.install()
    quick.install_in_node()

main(prog_name="heliograph")
