"""The clause table's checker, on a small tree of its own: a gate that lets everything through would not be noticed."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

CHECKER = Path(__file__).parents[2] / "tools" / "clauses.py"
LAST_ROW = "| RUL-03 | missing: later |\n"
LAST_RULE = "- **RUL-03** Nobody\n  waits.\n"
LAST_SECTION = "## NOT\n\n1 clause\n\n| NOT-01 | out of scope: explains |\n"
GOOD = {
    "tests/protocol/clauses.md": f"""Here are all 4 ids.

## RUL

3 clauses

| id | tests |
|---|---|
| RUL-01 | tests/test_it.py::test_write |
| RUL-02 | tests/test_it.py::test_write[twice] |
{LAST_ROW}
{LAST_SECTION}""",
    "docs/reference/protocol.md": (
        f"[RUL](clauses.md#rul)\n\n**RUL-01, RUL-02** Write first; see RUL-03.\n\n{LAST_RULE}"
    ),
    "docs/reference/notifier.md": "[NOT](clauses.md#not)\n\n| **NOT-01** | One line |\n",
    "docs/internals/proofs.md": "`tests/test_it.py::test_write`\n",
}


def _check(folder: Path, changes: dict[str, str], *options: str) -> subprocess.CompletedProcess[str]:
    for name in ("tools", "docs", "docs/reference", "docs/internals", "tests", "tests/protocol"):
        (folder / name).mkdir()
    shutil.copy(CHECKER, folder / "tools")
    (folder / "tests" / "test_it.py").write_text("def test_write(): ...\n")
    for name, good in GOOD.items():
        text = good
        for was, now in changes.items():
            text = text.replace(was, now)
        (folder / name).write_text(text)
    command = [sys.executable, "-I", str(folder / "tools" / "clauses.py"), *options]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def test_check_passes_if_every_id_has_its_row_and_its_rule(tmp_path: Path) -> None:
    ran = _check(tmp_path, {})
    assert (ran.returncode, ran.stdout) == (0, "4 clauses: 2 held, 1 missing, 1 out of scope; 0 errors\n")


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({LAST_ROW: ""}, "RUL-03: the id has no row"),
        ({LAST_RULE: ""}, "RUL-03: the id has no rule"),
        ({LAST_ROW: "", LAST_RULE: ""}, "RUL-03: the id has no row"),
        ({LAST_SECTION: "", GOOD["docs/reference/notifier.md"]: ""}, "the sections count 3 ids"),
        ({"RUL-01, ": ""}, "RUL-01: the id has no rule"),
        ({"One line": ""}, "NOT-01: the id has no rule"),
        ({LAST_ROW: LAST_ROW * 2}, "RUL-03: the id appears twice among the rows"),
        ({"**NOT-01": "**RUL-01, NOT-01"}, "RUL-01: the id appears twice among the rules"),
        ({"**RUL-03": "**RUL-03, RUL-04"}, "RUL-04: no section counts this rule"),
        ({"#rul": "#other"}, "RUL: no page links to its tests"),
        ({"::test_write |": "::test_other |"}, "RUL-01: there is no test tests/test_it.py::test_other"),
        ({"::test_write`": "::test_other`"}, "proofs.md: there is no test tests/test_it.py::test_other"),
        ({"missing: later": "missing:"}, "the status is none of"),
    ],
)
def test_check_says_what_is_wrong_with_the_table(tmp_path: Path, changes: dict[str, str], said: str) -> None:
    ran = _check(tmp_path, changes)
    assert ran.returncode == 1
    assert said in ran.stdout


def test_clause_without_a_test_is_listed_as_missing_with_its_rule(tmp_path: Path) -> None:
    assert _check(tmp_path, {}, "--missing").stdout == "RUL-03  missing: later  |  Nobody waits.\n"


def test_hold_with_a_test_marks_the_clause_as_held(tmp_path: Path) -> None:
    ran = _check(tmp_path, {}, "--hold", "RUL-03", "tests/test_it.py::test_write")
    assert (ran.returncode, ran.stdout) == (0, "4 clauses: 3 held, 0 missing, 1 out of scope; 0 errors\n")


@pytest.mark.parametrize("words", [["RUL-01"], ["RUL-09", "tests/test_it.py::test_write"]])
def test_hold_without_a_test_or_a_clause_leaves_the_table_unchanged(tmp_path: Path, words: list[str]) -> None:
    assert _check(tmp_path, {}, "--hold", *words).returncode == 1
    assert (tmp_path / "tests" / "protocol" / "clauses.md").read_text() == GOOD["tests/protocol/clauses.md"]
