"""`make fuzz`: damaged activities and images, unusual HTTP requests, and invalid data on connections between
nodes.

    python -m tests.fuzz [--seconds N] [--seed N] [activities] [images] [http] [frames] [handshakes]

Without a seed, each run is different. The seed is printed, so that a failure can be repeated. The exit code
is 1 if there was a failure.
"""

import argparse
import secrets

from tests.fuzz import activities, frames, handshakes, http, images

FUZZERS = {
    "activities": activities.main,
    "images": images.main,
    "http": http.main,
    "frames": frames.main,
    "handshakes": handshakes.main,
}
SECONDS = 60.0  # for each fuzzer


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.fuzz", description=__doc__.partition("\n")[0])
    parser.add_argument("fuzzers", nargs="*", metavar="|".join(FUZZERS), help="which; all without a name")
    parser.add_argument("--seconds", type=float, default=SECONDS, help="for each fuzzer (%(default)g)")
    parser.add_argument("--seed", type=int, default=secrets.randbits(31))
    options = parser.parse_args()
    if unknown := set(options.fuzzers) - set(FUZZERS):
        parser.error(f"no fuzzer {', '.join(sorted(unknown))}")
    # Run all fuzzers, even if one of them has found a failure.
    found = [FUZZERS[name](options.seconds, options.seed) for name in options.fuzzers or FUZZERS]
    return int(any(found))


if __name__ == "__main__":
    raise SystemExit(main())
