#!/usr/bin/env python3
"""Check that each protocol rule is stated once and listed once in tests/protocol/clauses.md, and that its tests exist.

    tools/clauses.py                       check, and print the counts
    tools/clauses.py --missing             list the rules that have no test yet
    tools/clauses.py --hold LCK-03 tests/protocol/contract/test_lock.py::test_x ...   record the tests of one rule

A rule is a paragraph, list item or table row that begins with its ids in bold. The table states how many ids each
section has, and how many there are in all, so a lost id is noticed even if both its row and its rule are gone.
The tests that docs/internals/proofs.md names must exist too.
"""

import argparse
import ast
import re
import sys
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
TABLE = ROOT / "tests" / "protocol" / "clauses.md"
PAGES = (ROOT / "docs" / "reference" / "protocol.md", ROOT / "docs" / "reference" / "notifier.md")
PROOFS_PAGE = ROOT / "docs" / "internals" / "proofs.md"
STATUS_KINDS = ("held", "missing", "out of scope")
"""A row that names tests is held. Any other begins with its kind, and gives the reason."""

_ID = r"[A-Z0-9]{3}-\d\d"
_SECTION = re.compile(r"^## (\w+)\n\n(\d+) clauses?\b", re.MULTILINE)
_ROW = re.compile(rf"^\| ({_ID}) \| (.*) \|$", re.MULTILINE)
_RULE = re.compile(rf"^(?:[-|] )?\*\*({_ID}(?:, {_ID})*)\*\*(.*\w.*(?:\n  .+)*)", re.MULTILINE)
_TEST_REFERENCE = re.compile(r"`(tests/[\w/]+\.py::\w+)")


def read_page(path: Path) -> str:
    """Return the text of a page, or an empty string if it does not exist."""
    return path.read_text(encoding="utf-8") if path.exists() else ""


def parse_rules(pages: str) -> list[tuple[str, str]]:
    """Return the id and text of each rule that the pages state."""
    return [(name, " ".join(text.split())) for names, text in _RULE.findall(pages) for name in names.split(", ")]


def collect_test_ids() -> set[str]:
    """Return every test as `path::name`."""
    test_ids: set[str] = set()
    for path in sorted((ROOT / "tests").rglob("test_*.py")):
        file = path.relative_to(ROOT).as_posix()
        for node in ast.parse(path.read_text(encoding="utf-8")).body:
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                test_ids.add(f"{file}::{node.name}")
            elif isinstance(node, ast.ClassDef):
                test_ids |= {f"{file}::{node.name}::{member.name}" for member in node.body if hasattr(member, "name")}
            elif isinstance(node, ast.Assign):  # the test case of a state machine
                test_ids |= {f"{file}::{target.id}" for target in node.targets if isinstance(target, ast.Name)}
    return test_ids


def find_id_errors(table: str, pages: str) -> list[str]:
    """Return an error for each id whose row or rule is missing, duplicated, or not counted by its section."""
    sections = _SECTION.findall(table)
    ids = [f"{section}-{number:02}" for section, count in sections for number in range(1, int(count) + 1)]
    errors = [
        f"{name}: no page links to its tests" for name, _ in sections if f"{TABLE.name}#{name.lower()})" not in pages
    ]
    if f"all {len(ids)} ids" not in table:
        errors.append(f"{TABLE.name}: the sections count {len(ids)} ids, which is not the total at the top")
    for kind, entries in (("row", _ROW.findall(table)), ("rule", parse_rules(pages))):
        occurrences = Counter(name for name, _ in entries)
        errors += [f"{name}: the id has no {kind}" for name in ids if name not in occurrences]
        errors += [f"{name}: the id appears twice among the {kind}s" for name in occurrences if occurrences[name] > 1]
        errors += [f"{name}: no section counts this {kind}" for name in occurrences if name not in ids]
    return errors


def split_status(status: str) -> tuple[str, str]:
    """Return a row's kind, and its tests or reason."""
    kind, _, reason = status.partition(": ")
    return ("held", status) if status.startswith("tests/") else (kind, reason)


def find_status_errors(rows: list[tuple[str, str]]) -> list[str]:
    """Return an error for each malformed status, and for each named test that does not exist."""
    errors: list[str] = []
    named = [(PROOFS_PAGE.name, test) for test in _TEST_REFERENCE.findall(read_page(PROOFS_PAGE))]
    for name, status in rows:
        kind, rest = split_status(status)
        if kind not in STATUS_KINDS or not rest.strip():
            errors.append(f"{name}: the status is none of a test, `out of scope: reason`, `missing: reason`")
        elif kind == "held":
            named += [(name, test.strip(" `")) for test in rest.split(",")]
    existing = collect_test_ids()
    return errors + [
        f"{name}: there is no test {test}" for name, test in named if test.partition("[")[0] not in existing
    ]


def record_rule_tests(name: str, tests: list[str]) -> None:
    """Write these tests into a rule's row of the table."""
    table = read_page(TABLE)
    if name not in dict(_ROW.findall(table)):
        raise SystemExit(f"there is no clause {name}")
    if not tests:
        raise SystemExit(f"name a test that covers {name}")
    new_row = f"| {name} | {', '.join(tests)} |"
    TABLE.write_text(_ROW.sub(lambda row: new_row if row[1] == name else row[0], table), encoding="utf-8")


def main() -> int:
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--missing", action="store_true", help="list the rules that have no test yet")
    parser.add_argument("--hold", nargs="+", metavar=("ID", "TEST"), help="record the tests of one rule")
    options = parser.parse_args()
    if options.hold:
        record_rule_tests(options.hold[0], options.hold[1:])
    table = read_page(TABLE)
    pages = "\n".join(map(read_page, PAGES))
    rows = _ROW.findall(table)
    if options.missing:
        rule_texts = dict(parse_rules(pages))
        for name, status in rows:
            if status.startswith("missing"):
                print(f"{name}  {status}  |  {rule_texts.get(name, '')}")
        return 0
    errors = find_id_errors(table, pages) + find_status_errors(rows)
    kinds = Counter(split_status(status)[0] for _, status in rows)
    counts = ", ".join(f"{kinds[kind]} {kind}" for kind in STATUS_KINDS)
    print(*errors, f"{len(rows)} clauses: {counts}; {len(errors)} errors", sep="\n")
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main())
