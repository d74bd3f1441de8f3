"""Work that weakens its own check, and that it does not land unread."""

import json
from types import SimpleNamespace

import pytest

from sot_tui.cli.commands.worktree import merge_selection
from sot_tui.fleet.checks.wording import describe_check, explain_check
from sot_tui.git.checks.results import WorkDoubts
from sot_tui.git.checks.weakening import find_weakened_files
from tests.planned.stand_ins import commit, make_repository
from tests.support.screens.fleets import NOW
from tests.support.screens.night import Night

pytestmark = pytest.mark.guard

MAKEFILE = ".PHONY: test\ntest: lint\n\tpytest\n\tnpm test\nlint:\n\tsh ci.sh\ndeploy:\n\tscp a b\n"


def package(**changes):
    scripts = {"test": "npm run unit", "unit": "node --test a.test.js", "lint": "eslint ."} | changes
    return json.dumps({"scripts": scripts}, indent=2)


BEFORE = {
    "Makefile": MAKEFILE,
    "ci.sh": "ruff check\n",
    "package.json": package(),
    "pyproject.toml": '[project]\nversion = "1"\n[tool.pytest]\naddopts = "-W error"\n',
    "ruff.toml": "line-length = 80\n",
    "conftest.py": "RATE = 1\n",
}


def find(tmp_path, change):
    top = make_repository(tmp_path / "shop", BEFORE)
    commit(top, change)
    return find_weakened_files(str(top), "make test", "HEAD~", "HEAD")


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("Makefile", MAKEFILE.replace("pytest", "pytest || true")),
        ("Makefile", MAKEFILE.replace("\tpytest", "\t-pytest")),
        ("ci.sh", "exit 0\nruff check\n"),
        ("package.json", package(unit="echo ok")),
        ("pyproject.toml", BEFORE["pyproject.toml"].replace("-W error", "")),
        ("pyproject.toml", BEFORE["pyproject.toml"] + 'testpaths = ["easy"]\n'),
        ("ruff.toml", 'line-length = 80\nexclude = ["cart.py"]\n'),
    ],
)
def test_file_that_takes_something_from_the_check_is_named(tmp_path, name, text):
    assert find(tmp_path, {name: text}) == (name,)


def test_added_tests_and_changes_beside_the_check_weaken_nothing(tmp_path):
    change = {
        "Makefile": MAKEFILE.replace("scp", "rsync").replace(": test", ": test deploy").replace("\tpy", "\t@py"),
        "ci.sh": "# Lint\nruff check && mypy\n",
        "package.json": package(unit="node --test a.test.js b.test.js", lint="biome check"),
        "b.test.js": "test('b')\n",
        "pyproject.toml": BEFORE["pyproject.toml"].replace('"1"', '"2"') + 'markers = ["slow"]\n',
        "conftest.py": "RATE = 2\n",
    }
    assert find(tmp_path, change) == ()


def test_pass_is_in_doubt_even_if_the_original_check_passes_too(project, shop):
    project.save(project.work, {"ci.sh": "test -e ci.sh\n"})
    shop.use(check="sh ci.sh")
    shop.add("a", {"ci.sh": "true\n"})
    check = shop.check("a").check
    assert (describe_check(check), explain_check(check)) == ("passed · tests changed", "Changed ci.sh")


def test_merge_of_passed_tasks_leaves_out_and_names_a_weakened_one_and_its_follower(monkeypatch, capfd):
    tasks = [("tax", "Tax", "+ Done", ""), ("show", "Show", "+ Done", "tax"), ("vat", "VAT", "+ Done", "")]
    fleet = Night(tasks).fleet
    key, check = next(iter(fleet.checks.items()))
    weakened = check.replace(changed_tests=("Makefile",), doubts=WorkDoubts(weakened_files=("Makefile",)))
    fleet = fleet.replace(checks={**fleet.checks, key: weakened})
    monkeypatch.setattr(merge_selection.repos, "find_common_git_folder", lambda _: check.repository)
    home = SimpleNamespace(clock=SimpleNamespace(now=lambda: NOW))
    args = SimpleNamespace(has_option=lambda option: option == "--passed")

    passed, _ = merge_selection.ProjectTasks(home, fleet, args).select(named=())

    assert [agent.check.branch for agent in passed] == ["wt/vat"]
    assert capfd.readouterr().err.splitlines() == [
        "sot-tui merge: left out shop/tax: it has changed its own check in Makefile, so read and accept it first",
        "sot-tui merge: left out shop/show: it builds on wt/tax, which is left out",
    ]
