"""The golden cases, run against the installed command by the case runner that lies beside them.

One test for each group of cases, so that they share the cores, and none is left out. Where the contract does not bear a
case out, `verdicts.txt` says which clause or decision does, and in what ours then differs.
"""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.protocol.golden import verdicts
from tests.protocol.golden.tables import CASES
from tests.support.programs import QUOTED_COMMAND

RUNNER = CASES.parent / "run.py"
COMMAND = Path(sys.executable).with_name("sot-tui")
CLAUSES = Path(__file__).parents[1] / "clauses.md"
DEPARTURES = Path(__file__).parents[3] / "docs" / "internals" / "departures.md"

NOT_OF_THIS_CLIENT = {
    "the client runs no such tool (--tools: it does)",  # README: "hold only for a client that runs that tool"
    "not run (function table)",  # a rule that no command shows; it has its unit test
}
"""Reasons for a skip that say nothing about this machine."""

pytestmark = pytest.mark.mail

_ROWS = 5
"""Rows of a table that the command gets. Every row goes to a unit test, and in `make torture` to the command."""

_SHOWN = 8
"""How many differences of one case are printed; the runner's own `-v` shows all."""


def _groups() -> dict[str, list[str]]:
    """Return the ids of the cases by group."""
    groups: dict[str, list[str]] = {}
    for path in sorted(CASES.glob("*.json")):
        case = json.loads(path.read_text(encoding="utf-8"))
        groups.setdefault(case["group"], []).append(case["id"])
    return groups


def _run(ids: list[str], rows: int) -> list[dict[str, Any]]:
    only = [f"--only={name}" for name in ids]
    command = [
        sys.executable,
        str(RUNNER),
        f"--client={QUOTED_COMMAND} {{verb}}",
        "--slow",
        "--json",
        f"--rows={rows}",
        *only,
    ]
    ran = subprocess.run(command, capture_output=True, text=True, check=False)
    assert ran.stdout, f"the runner ended with {ran.returncode}: {ran.stderr}"
    cases: list[dict[str, Any]] = json.loads(ran.stdout)["cases"]
    return cases


@pytest.mark.e2e
@pytest.mark.parametrize(("group", "ids"), [pytest.param(*pair, id=pair[0]) for pair in _groups().items()])
def test_command_passes_all_golden_cases(group: str, ids: list[str]) -> None:
    _check(group, ids, _ROWS)


@pytest.mark.e2e
@pytest.mark.torture
@pytest.mark.parametrize("table", [name for ids in _groups().values() for name in ids if name.startswith("table-")])
def test_command_passes_every_row_of_the_golden_table(table: str) -> None:
    _check(table, [table], rows=0)


def _check(group: str, ids: list[str], rows: int) -> None:
    results = _run(ids, rows)
    assert [case["id"] for case in results] == ids, f"the runner left out a case of the group {group}"
    decided = verdicts.table()
    wrong = [case for case in results if case["result"] == "failed" and case["id"] not in decided]
    failed = {case["id"]: case["problems"] for case in wrong}
    if failed:
        shown = [f"  {name}: {problem}" for name, problems in failed.items() for problem in problems[:_SHOWN]]
        pytest.fail("\n".join([f"{len(failed)} of {len(ids)}: {' '.join(failed)}", *shown]), pytrace=False)
    lacking = {
        case["id"]: case["notes"][0]
        for case in results
        if case["result"] == "skipped" and case["notes"][0] not in NOT_OF_THIS_CLIENT
    }
    for case in results:
        if case["id"] in decided and case["result"] != "skipped":
            differs_in = verdicts.differences([*case["notes"], *case["problems"]])
            assert differs_in == tuple(sorted(decided[case["id"]].differs_in)), case["id"]
    if lacking:
        pytest.skip(f"the others of {group} passed; the machine lacks what these need: {lacking}")


def test_each_case_that_the_contract_does_not_support_has_a_named_verdict() -> None:
    """A case that is not followed gets the contract's answer, and here is said which clause or departure that is."""
    cases = [json.loads(path.read_text(encoding="utf-8")) for path in CASES.glob("*.json")]
    undecided = {case["id"] for case in cases if verdicts.is_undecided(case)}
    assert undecided <= set(verdicts.table()) <= {case["id"] for case in cases}
    clauses = re.findall(r"^\| ([A-Z0-9]+-\d+) \|", CLAUSES.read_text("utf-8"), re.MULTILINE)
    sections = dict(part.split("\n", 1) for part in DEPARTURES.read_text("utf-8").split("\n## ")[1:])
    for name, verdict in verdicts.table().items():
        assert verdict.decided_by, name
        assert set(verdict.decided_by) <= {*clauses, *sections}, name
        if name not in undecided:  # it is said to agree, and cannot be right
            assert f"`{name}`" in sections[verdict.decided_by[0]]
