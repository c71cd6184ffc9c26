"""Prints the lowest versions that setup.cfg allows, as constraints for pip: `make test-lowest` installs them.

Otherwise a lower bound could name a version that never worked, because everyone installs a newer one.
"""

import configparser
import re
from pathlib import Path

SETUP = Path(__file__).parents[1] / "setup.cfg"
BOUND = re.compile(r"([\w.-]+)(?:\[\w+\])?>=([\w.]+)(?:,<[\w.]+)?")


def pins(extras=("dev",)):
    """Return `name==version` for each requirement. Raises ValueError if one has no lower bound."""
    parser = configparser.ConfigParser()
    parser.read(SETUP)
    texts = [parser["options"]["install_requires"]]
    texts += [parser["options.extras_require"][extra] for extra in extras]
    found = []
    for line in re.sub(";.*", "", "\n".join(texts)).split():
        bound = BOUND.fullmatch(line)
        if bound is None:
            raise ValueError(f"{line}: write a lower bound as name>=version")
        found.append(f"{bound[1]}=={bound[2]}")
    return found


if __name__ == "__main__":
    print("\n".join(pins()))
