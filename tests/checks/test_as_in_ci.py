"""How the set-up and the check run: their environment, their time limit, rewritten files and second runs."""

import os
from pathlib import Path

import pytest
from msgspec.structs import astuple

from sot_tui.base import paths
from sot_tui.fleet.checks.wording import check_as_json, describe_check_in_full
from sot_tui.git.checks.results import CheckState
from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.databases import describe_shared_database


def test_commands_get_a_port_and_containers_separate_from_those_of_the_user(shop, tmp_path, monkeypatch):
    monkeypatch.setenv("PORT", "3000")
    monkeypatch.setenv("COMPOSE_PROJECT_NAME", "shop")
    monkeypatch.delenv("CI", raising=False)
    log = f"echo $CI $((PORT - SOT_PORT)) ${{COMPOSE_PROJECT_NAME%-*}} >>{tmp_path}/seen"
    shop.use(setup=log, check=log, teardown=log)
    shop.add("a", {"x": "x\n"})
    assert shop.check("a").check.state is CheckState.PASSED
    assert (tmp_path / "seen").read_text().splitlines() == ["true 0 sot-check"] * 3


@pytest.mark.parametrize("step", ["setup", "check"])
@pytest.mark.guard
def test_work_does_not_pass_if_a_step_rewrites_a_tracked_file(project, shop, step):
    project.save(project.work, {"deps.lock": "fits\n"})
    shop.use(**{"check": "true", step: "echo fits >deps.lock; git add deps.lock; touch new"})
    shop.add("a", {"deps.lock": "stale\n"})
    check = shop.check("a").check
    assert (check.state, check.summary.endswith("rewrote the tracked deps.lock")) == (CheckState.FAILED, True)


def test_uv_sees_newer_manifests_at_each_set_up_and_so_builds_the_project_again(project, shop):
    project.save(project.work, {"pyproject.toml": "[project]\n"})
    shop.use(setup="true uv", check="stat -c %y pyproject.toml")
    shop.add("a", {"a": "a\n"})
    shop.add("b", {"b": "b\n"})
    assert shop.check("a").details.output < shop.check("b").details.output


def test_merge_with_a_hung_check_ends_at_the_time_limit(project, shop):
    project.write(Path(), {paths.settings_file(project.box.env | os.environ): "check_secs = 2\n"})
    shop.use(check="test ! -e a || sleep 600")
    project.agent("a")
    assert "did not finish in 2s" in project.merge("a", "--yes", code=1)


def test_failure_that_does_not_repeat_passes_and_is_still_shown(project, shop, tmp_path):
    shop.use(check=f"! mkdir {tmp_path}/once 2>/dev/null || {{ echo FAILED test_race; exit 1; }}")
    shop.add("a", {"x": "x\n"})
    check, details = astuple(shop.check("a"))
    assert describe_check_in_full(check) == "passed · second run: Its first run failed: FAILED test_race"
    assert (check_as_json(check, None)["first_failure"], details.output) == ("FAILED test_race", ("FAILED test_race",))
    project.commit("newer")
    assert shop.check("a", details).check.evidence == check.evidence

    (tmp_path / "once").rmdir()
    project.agent("b")
    assert "second run. First: FAILED test_race" in project.merge("b", "--yes")


def test_copied_database_address_is_warned_about_in_the_question_and_the_result(project, shop):
    project.save(project.work, {".gitignore": ".env\n"})
    project.write(project.work, {".env": "DATABASE_URL=postgres://ann:secret@localhost/shop\n"})
    shop.use(check="true", copy=".env")
    shop.add("a", {"x": "x\n"})
    warning = shop.check("a").check.evidence.warning
    assert ("DATABASE_URL in .env" in warning, "secret" in warning) == (True, False)
    assert warning in question.read_question(str(project.work)).notes


@pytest.mark.parametrize(
    ("line", "is_shared"),
    [
        ('export STORE="mongodb+srv://db/latest"', True),
        ("DB_DATABASE=shop", True),
        ("DATABASE_URL=sqlite:////home/ann/shop.db", True),
        ("DATABASE_URL=sqlite:///shop.db", False),
        ("DATABASE_URL=postgres://localhost/shop_test", False),
        ("# DB_NAME=shop", False),
    ],
)
def test_which_settings_name_a_shared_database(tmp_path, line, is_shared):
    (tmp_path / ".env").write_text(f"KEY=1\n{line}\n")
    assert bool(describe_shared_database(str(tmp_path), [".env"])) is is_shared
