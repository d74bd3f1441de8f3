#!/usr/bin/env python3
"""Check that every id has one row in docs/internals/clauses.md and one rule on a page, and that the tests named exist.

    tools/clauses.py                       check, and count
    tools/clauses.py --missing             list what no test holds yet
    tools/clauses.py --hold LCK-03 tests/contract/test_lock.py::test_x ...   write the standing of one clause

A rule is a paragraph, list item or table row that begins with its ids in bold. The table states how many ids each
section has, and how many there are in all, so an id is missed even when its row and its rule vanish together.
The tests that docs/internals/proofs.md names are looked for, too.
"""

from __future__ import annotations

import argparse
import ast
import re
import sys
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
TABLE = ROOT / "docs" / "internals" / "clauses.md"
PAGES = (ROOT / "docs" / "reference" / "protocol.md", ROOT / "docs" / "reference" / "notifier.md")
PROOF = ROOT / "docs" / "internals" / "proofs.md"
KINDS = ("held", "missing", "out of scope")

_ID = r"[A-Z0-9]{3}-\d\d"
_SECTION = re.compile(r"^## (\w+)\n\n(\d+) clauses?\b", re.MULTILINE)
_ROW = re.compile(rf"^\| ({_ID}) \| (.*) \|$", re.MULTILINE)
_RULE = re.compile(rf"^(?:[-|] )?\*\*({_ID}(?:, {_ID})*)\*\*(.*\w.*(?:\n  .+)*)", re.MULTILINE)
_NAMED = re.compile(r"`(tests/[\w/]+\.py::\w+)")


def read(path: Path) -> str:
    """Return the text of a page; one that does not exist says nothing."""
    return path.read_text(encoding="utf-8") if path.exists() else ""


def rules(pages: str) -> list[tuple[str, str]]:
    """Return each id that the pages state a rule for, with the rule."""
    return [(name, " ".join(text.split())) for names, text in _RULE.findall(pages) for name in names.split(", ")]


def tests_there() -> set[str]:
    """Return every `path::name` that a standing may point to."""
    found: set[str] = set()
    for path in sorted((ROOT / "tests").rglob("test_*.py")):
        where = path.relative_to(ROOT).as_posix()
        for node in ast.parse(path.read_text(encoding="utf-8")).body:
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                found.add(f"{where}::{node.name}")
            elif isinstance(node, ast.ClassDef):
                found |= {f"{where}::{node.name}::{part.name}" for part in node.body if hasattr(part, "name")}
            elif isinstance(node, ast.Assign):  # the test case of a state machine
                found |= {f"{where}::{target.id}" for target in node.targets if isinstance(target, ast.Name)}
    return found


def faults_of_ids(table: str, pages: str) -> list[str]:
    """Return a line for each id that lacks its row or its rule, has two, or is not counted."""
    sections = _SECTION.findall(table)
    ids = [f"{section}-{number:02}" for section, count in sections for number in range(1, int(count) + 1)]
    wrong = [
        f"{name}: no page links to its tests" for name, _ in sections if f"{TABLE.name}#{name.lower()})" not in pages
    ]
    if f"all {len(ids)} ids" not in table:
        wrong.append(f"{TABLE.name}: the sections count {len(ids)} ids, which is not the total at the top")
    for what, found in (("row", _ROW.findall(table)), ("rule", rules(pages))):
        times = Counter(name for name, _ in found)
        wrong += [f"{name}: the id has no {what}" for name in ids if name not in times]
        wrong += [f"{name}: the id stands twice among the {what}s" for name in times if times[name] > 1]
        wrong += [f"{name}: no section counts this {what}" for name in times if name not in ids]
    return wrong


def faults_of_standings(rows: list[tuple[str, str]]) -> list[str]:
    """Return a line for each standing that is malformed and each named test that does not exist."""
    wrong: list[str] = []
    named = [(PROOF.name, test) for test in _NAMED.findall(read(PROOF))]
    for name, standing in rows:
        kind, _, rest = standing.partition(": ")
        if kind not in KINDS or not rest.strip():
            wrong.append(f"{name}: the standing is none of `held: test`, `out of scope: reason`, `missing: reason`")
        elif kind == "held":
            named += [(name, test.strip(" `")) for test in rest.split(",")]
    there = tests_there()
    return wrong + [f"{name}: there is no test {test}" for name, test in named if test.partition("[")[0] not in there]


def hold(name: str, tests: list[str]) -> None:
    """Write a clause's standing as held by these tests."""
    table = read(TABLE)
    if name not in dict(_ROW.findall(table)):
        raise SystemExit(f"there is no clause {name}")
    if not tests:
        raise SystemExit(f"name a test that holds {name}")
    held = f"| {name} | held: {', '.join(tests)} |"
    TABLE.write_text(_ROW.sub(lambda row: held if row[1] == name else row[0], table), encoding="utf-8")


def main() -> int:
    """Run what the command line asks for."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--missing", action="store_true", help="list what no test holds yet")
    parser.add_argument("--hold", nargs="+", metavar=("ID", "TEST"), help="write the standing of one clause")
    options = parser.parse_args()
    if options.hold:
        hold(options.hold[0], options.hold[1:])
    table, pages = read(TABLE), "\n".join(map(read, PAGES))
    rows = _ROW.findall(table)
    if options.missing:
        said = dict(rules(pages))
        for name, standing in rows:
            if standing.startswith("missing"):
                print(f"{name}  {standing}  |  {said.get(name, '')}")
        return 0
    wrong = faults_of_ids(table, pages) + faults_of_standings(rows)
    kinds = Counter(standing.partition(":")[0] for _, standing in rows)
    counts = ", ".join(f"{kinds[kind]} {kind}" for kind in KINDS)
    print(*wrong, f"{len(rows)} clauses: {counts}; {len(wrong)} wrong", sep="\n")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
