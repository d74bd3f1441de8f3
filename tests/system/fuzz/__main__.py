"""Runs one fuzz target under a coverage-guided fuzzer: `python -m tests.system.fuzz TARGET --seconds 60`.

A failing input is saved in `.hypothesis/fuzz/TARGET`. Add it to the target's seeds once the bug is fixed.
"""

import argparse
import re
from pathlib import Path

import atheris

with atheris.instrument_imports(include=["sot_tui", "tomllib"]):
    from tests.system.fuzz.targets import SPECIAL_TOKENS, TARGETS


def main() -> None:
    """Fuzz until the time is up or a check fails. The exit status is non-zero after a failure."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("target", choices=TARGETS)
    parser.add_argument("--seconds", type=int, default=60)
    arguments = parser.parse_args()
    target = TARGETS[arguments.target]
    folder = Path(".hypothesis", "fuzz", arguments.target)  # kept, so that the next run reuses the corpus
    corpus = folder / "corpus"
    corpus.mkdir(parents=True, exist_ok=True)
    for number, seed in enumerate(target.seeds):
        corpus.joinpath(f"seed-{number}").write_bytes(seed)
    tokens = sorted({*SPECIAL_TOKENS, *re.findall(rb"\w{3,}", b" ".join(target.seeds))})
    dictionary = folder / "words"
    dictionary.write_text("".join('"' + "".join(f"\\x{byte:02x}" for byte in word) + '"\n' for word in tokens))
    options = (
        "-timeout=10",
        "-max_len=4096",
        "-print_final_stats=1",
        f"-artifact_prefix={folder}/",
        f"-dict={dictionary}",
    )
    atheris.Setup(["fuzz", f"-max_total_time={arguments.seconds}", *options, str(corpus)], target.check)
    atheris.Fuzz()


if __name__ == "__main__":
    main()
