"""One table of guards, against a local plan and a sent one. Each refuses in both, or the sent plan has warned of it."""

import json
import os
from typing import NamedTuple

import pexpect
import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from sot_tui.spawn import start_defaults
from tests.planned.night import git

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

STRICT = ProjectRecipe(".env", "echo unlicensed > installed", "! ls | grep -qxF -e forbidden -f installed -f .env")
"""Its check refuses a file whose name it has itself, or that the set-up or the copied file lists."""
HOOK = "#!/bin/sh\n! git diff --cached --name-only | grep -qx key\n"


class Guard(NamedTuple):
    offence: str
    """The file that it keeps out of the project."""
    warning: str
    reminder: str
    """What is said again before the landing."""


GUARDS = {
    "check": Guard("forbidden", "The check on atlas differs", "The check on atlas differs"),
    "set-up": Guard("unlicensed", "The set-up on atlas differs", "The set-up on atlas differs"),
    "copied files": Guard("leaked", "atlas lacks .env", "The check on atlas runs without .env"),
}
OFFENCES = [*(guard.offence for guard in GUARDS.values()), "key"]
"""The last is refused by a git hook, which needs no warning: it judges the work when that lands."""
REFUSED_BY_CHECK = {f"touch-{name}": "passed" if name == "key" else "failed" for name in OFFENCES}


def install_hook(repository):
    hook = repository / ".git/hooks/pre-commit"
    hook.parent.mkdir(exist_ok=True)
    hook.write_text(HOOK)
    hook.chmod(0o755)


@pytest.fixture
def guarded(pair):
    """The server has its first, lax settings, and the project has become strict since."""
    pair.send_project()
    lax = {"setup": "touch installed made-there", "check": "true"}
    assert pair.atlas.run_engine_command("save_project_settings", folder=str(pair.copy), answer=lax)["good"]
    (pair.project / ".env").write_text("leaked\n")
    question.save_answer(str(pair.project), STRICT)
    install_hook(pair.project)
    pair.write_list(*OFFENCES)
    return pair


def run_in_terminal(pair, *questions, words=("plan", "TODO.md")):
    """Run a command for the server, agree to exactly these questions, and return all that was shown."""
    command = str(pair.night.machine.commands / "sot-tui")
    arguments = ["--on", "atlas", *words]
    shown = ""
    with pexpect.spawn(
        command, arguments, cwd=pair.project, env=dict(os.environ), timeout=90, encoding="utf-8"
    ) as shell:
        for expected in questions:
            shell.expect_exact("[y/N]")
            shown += shell.before
            assert expected in shell.before.splitlines()[-1], shown
            shell.sendline("y")
        return shown + shell.read()


@pytest.mark.stress
def test_local_plan_refuses_each_offence(guarded):
    assert "differs" not in guarded.run("plan", "TODO.md", "--yes")
    guarded.night.wait_for(**REFUSED_BY_CHECK)
    assert "pre-commit" in guarded.run("merge", "--passed", "--yes", code=1)
    assert guarded.list_files() == set()


@pytest.mark.guard
def test_sent_plan_warns_of_each_weaker_guard_and_again_before_the_landing(guarded):
    (guarded.atlas.home / ".claude").mkdir(exist_ok=True)
    unchecked = {"permissions": {"defaultMode": "bypassPermissions"}}
    (guarded.atlas.home / ".claude/settings.json").write_text(json.dumps(unchecked))
    start_defaults.save_sandbox_choice(get_current_comm_home(), os.environ, str(guarded.project), is_chosen=True)

    plan = guarded.plan()
    assert [name for name, guard in GUARDS.items() if guard.warning not in plan] == [], plan
    assert "Claude Code would run without the sandbox" in plan
    assert "Claude Code would run any command without asking" in plan

    guarded.there.wait_for(**dict.fromkeys(REFUSED_BY_CHECK, "passed"))
    assert "The pre-commit hook refused" in guarded.merge("--passed", code=1)
    assert guarded.list_files() == set()
    guarded.merge("--undo")
    landing, _ = guarded.merge("--passed", "--no-verify", "--squash").split("Landed 4 tasks")
    assert "Your hooks: pre-commit" in landing
    assert [name for name, guard in GUARDS.items() if guard.reminder not in landing] == [], landing
    assert "It ran without your usual sandbox" in landing
    assert "It may have run commands without asking" in landing
    assert guarded.list_files() == set(OFFENCES)


@pytest.mark.guard
def test_sent_plan_refuses_each_offence_once_the_user_has_agreed_to_equal_guards(guarded):
    shown = run_in_terminal(guarded, "Also send .env to atlas?", "Use these settings on atlas?", "Go ahead?")
    assert "Yours replaces `true`" in shown
    assert [name for name, guard in GUARDS.items() if guard.warning in shown] == [], shown
    guarded.there.wait_for(**REFUSED_BY_CHECK)
    assert "pre-commit" in guarded.merge("--passed", code=1)
    assert guarded.list_files() == set()


@pytest.mark.guard
def test_declined_secret_is_not_offered_again_but_a_new_one_is(pair):
    pair.send_project()
    assert pair.ask("send_secrets", secrets={})["good"]
    assert pair.ask("propose_copy")["proposal"]["has_offered_secrets"]
    git(pair.project, "config", "sot-tui.copy", ".env installed")
    (pair.project / "installed").touch()
    assert not pair.ask("propose_copy")["proposal"]["has_offered_secrets"]


@pytest.mark.guard
def test_unapproved_check_that_only_the_server_has_is_still_warned_of(pair):
    git(pair.project, "config", "--unset", "sot-tui.check")
    assert pair.ask("send_project", folder="~/shop")["good"]
    git(pair.copy, "config", "sot-tui.check", "make there")
    pair.write_list("one")
    plan = pair.plan("--dry-run")
    assert "The check is not approved" in plan
    assert plan.count("not approved") == 2  # and the set-up, once


@pytest.mark.guard
def test_merge_offers_to_approve_a_check_that_has_changed_since_the_evening(pair):
    pair.write_list("one")
    run_in_terminal(pair, "Go ahead?", "Also send .env to atlas?", "Use these settings on atlas?")
    pair.there.wait_for(**{"touch-one": "passed"})
    git(pair.project, "config", "sot-tui.check", "test ! -e one")
    assert "check is not approved on atlas" in pair.merge("--passed", code=1)
    run_in_terminal(pair, "Use these settings on atlas?", words=("merge", "--passed"))
    pair.there.wait_for(**{"touch-one": "failed"})
    assert pair.list_files() == set()


@pytest.mark.guard
def test_work_for_two_branches_lands_one_branch_at_a_time(pair):
    pair.finish_night("one")
    git(pair.project, "switch", "-qc", "feature")
    pair.finish_night("two")
    assert "Merge it once the work for main is fetched" in pair.merge("--passed", code=1)
    assert (pair.list_files("main"), pair.list_files("feature")) == ({"one"}, set())
    pair.merge("--passed")
    assert pair.list_files("feature") == {"two"}


@pytest.mark.guard
def test_project_that_was_never_set_up_is_asked_about_once_for_both_machines(pair):
    git(pair.project, "config", "--remove-section", "sot-tui")
    pair.commit("Makefile", "test:\n\ttest -e .env\n")
    pair.write_list("one", "two")
    assert "atlas will lack your ignored .env" in pair.plan("--dry-run")

    shown = run_in_terminal(pair, "here and on atlas?", "Go ahead?", "Also send .env to atlas?", "Go ahead?")
    assert "not approved" not in shown
    pair.there.wait_for(**{"touch-one": "passed", "touch-two": "passed"})
    assert git(pair.project, "config", "sot-tui.check") == git(pair.copy, "config", "sot-tui.check") == "make test\n"
