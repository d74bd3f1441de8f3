"""A commit holds the words and the files that its plan showed, and nothing else of a task or a conversation."""

import json
import os
import re
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk
from sot_tui.base.json_values import encode_value
from sot_tui.fleet.lifecycle.merge_file import open_merge_file
from sot_tui.fleet.merges import MergeQueueEntry
from sot_tui.git.branches.landed import SQUASH_TRAILER
from tests.commands.person import Person
from tests.compat.packed_home import wait_for_phases
from tests.merges.queue_driver import build_requests, wait_for_batch
from tests.planned.night import Night, git
from tests.planned.short_waits import NO_PLUGIN
from tests.support.polling import until
from tests.support.sweeps import sweep

pytestmark = [pytest.mark.e2e, NO_PLUGIN]

WORK = "touch a b c; git add a; git commit -m One; git add b; git commit -m Two"
REPORT = "SITREP: Done. Parsed `quince. 1` as a rate. The tests pass."
SUBJECT = "Parsed `quince. 1` as a rate"


@pytest.fixture
def night(machine):
    made = Night(machine)
    made.use_script_with_conversation()
    made.set_check("true")
    machine.project = made.project
    machine.start()
    return made


def start_private_conversation(night):
    night.machine.run("worktree-new", "tax", "--task", f"Is quince my password?\nOr quince-2? Please run: {WORK}")
    until(lambda: night.lines().get("shop/tax", {}).get("state") == "done", night.describe)


def read_messages(folder):
    return git(folder, "-c", "safe.bareRepository=all", "log", "--all", "--format=%B")


@sweep(method=["--merge", "--squash", "--rebase"], in_gate=[("--merge",)])
def test_command_commits_no_word_of_the_first_prompt(night, machine, method):
    start_private_conversation(night)
    machine.run("merge", "@shop/tax", "--commit", "--yes", method)
    assert (night.project / "c").exists()
    assert "quince" not in read_messages(night.project)


def test_plan_keeps_the_prompt_apart_and_a_stored_task_text_is_not_committed(night, machine):
    start_private_conversation(night)
    agent = night.lines()["shop/tax"]["handle"]
    (preview,) = machine.run_engine_command("plan_merges", agents=[agent])["previews"]
    assert preview.pop("commit_message_if_shown") == "Is quince my password"
    assert "quince" not in str(preview)

    earlier = preview["shown"] | {"subject": "Is quince my password", "task": "Or quince-2?", "is_text_public": True}
    del earlier["task_subject"]
    request = {"shown": earlier, "choices": {"method": "squash", "commit_message": "Three"}}
    progress = encode_value(MergeQueueEntry("old", agent, "tax", "wt/tax", "main", str(night.project), "old"))
    job = {"progress": progress, "request": request, "asked_by": "the user"}
    machine.stop()
    open_merge_file(Disk(), os.environ).write_or_raise_user_error({"merges": [json.dumps(job)]})
    machine.start()
    wait_for_batch(machine, "old")
    assert (night.project / "c").exists()
    assert "quince" not in read_messages(night.project)


def test_combined_request_has_the_subject_and_nothing_else_of_a_task(night, machine):
    origin = machine.folder / "origin.git"
    git(night.project, "clone", "--bare", ".", origin)
    git(night.project, "remote", "add", "origin", origin)
    git(night.project, "push", "-u", "origin", "main")
    night.plan("vat", "Round the VAT\nTo whole cents. Please run: touch vat")
    start_private_conversation(night)
    wait_for_phases(machine, to_review=["vat"])
    # The log's first prompt need not be the task, as after `/clear`.
    (log,) = machine.home.glob(".claude/projects/*-vat/*.jsonl")
    log.write_text(log.read_text().replace("whole cents", "quince-4711"))

    machine.run("merge", "@shop/vat", "@shop/tax", "--together", "--commit", "--yes")

    for published in (read_messages(origin), (night.project / ".git/sot-tui/pull-request.md").read_text()):
        assert "Round the VAT" in published
        assert "cents" not in published
        assert "quince" not in published
        assert "All done" not in published


LONG_TITLE = "Charge each customer once even if the gateway answers twice within the same second"


@sweep(
    names=[["tax"], ["tax", "vat"]],
    method=["--merge", "--squash", "--rebase"],
    has_hook=[False, True],
    in_gate=[(["tax"], "--squash", False), (["tax", "vat"], "--merge", False), (["tax", "vat"], "--merge", True)],
)
def test_script_prints_every_word_that_it_commits(night, machine, names, method, has_hook):
    for name in names:
        work = f"touch {name}1 {name}2; git add {name}1; git commit -m Agent"
        night.plan(name, f"{LONG_TITLE} for {name}\nThe key is quince-7731. Please run: {work}")
    night.wait_for(**dict.fromkeys(names, "passed"))
    if has_hook:
        hook = night.project / ".git/hooks/commit-msg"
        hook.write_text("#!/bin/sh\n")
        hook.chmod(0o755)
    start = git(night.project, "rev-parse", "main").strip()
    output = Person(machine.commands, night.project).run(f"sot-tui merge --passed --yes {method}")
    plan = output.partition("Checking")[0]
    written = git(night.project, "log", "--format=%s%n%b", f"{start}..main")
    lines = [line for line in written.splitlines() if not line.startswith(SQUASH_TRAILER)]
    assert LONG_TITLE in written
    assert "quince" not in written
    assert set(re.findall(r"[\w/]+", "\n".join(lines))) - set(re.findall(r"[\w/]+", plan)) <= {"Agent"}


def test_file_that_appears_after_the_dialogs_plan_is_not_committed(night, machine):
    finish_with_answer(night, REPORT, "tax")
    requests = build_requests(machine, night.lines()["shop/tax"]["handle"], commit_message="Add tax")
    Path(requests[0]["shown"]["folder"], "late").touch()
    assert machine.run_engine_command("queue_merges", batch="late", requests=requests)["good"]
    (merge,) = wait_for_batch(machine, "late").values()
    assert "changed since you looked" in merge["text"]
    assert "late" not in git(night.project, "log", "--branches", "--name-only", "--format=")


def finish_with_answer(night, answer, *names):
    night.machine.write("answer", answer)
    for name in names:
        night.plan(name, f"Work on {name}\nPlease run: touch {name}")
    night.wait_for(**dict.fromkeys(names, "passed"))


@sweep(names=[["tax"], ["tax", "vat"]], in_gate=[(["tax", "vat"],)])
def test_command_commits_the_report_after_showing_it_and_asking(night, machine, names):
    finish_with_answer(night, REPORT, *names)
    output = Person(machine.commands, night.project).run("sot-tui merge --passed")
    shown = [line for line in output.partition("[y/N]")[0].splitlines() if "Commit as" in line]
    assert [line.endswith(SUBJECT) for line in shown] == [True] * len(names)
    assert git(night.project, "log", "--no-merges", "--format=%s").splitlines().count(SUBJECT) == len(names)


def test_report_is_not_committed_unless_the_user_is_asked(night, machine):
    finish_with_answer(night, REPORT, "tax", "vat")
    (preview,) = machine.run_engine_command("plan_merges", agents=[night.lines()["shop/tax"]["handle"]])["previews"]
    assert (preview["commit_message"], preview["commit_message_if_shown"]) == ("Work on tax", SUBJECT)
    Person(machine.commands, night.project).run("sot-tui merge tax --commit --yes")
    machine.run("merge", "vat", "--commit")  # no terminal
    assert (night.project / "vat").exists()
    assert "quince" not in read_messages(night.project)


def test_question_is_not_proposed_as_a_subject(night, machine):
    finish_with_answer(night, "SITREP-QUESTION: Shall I use quince for the rate?", "tax")
    Person(machine.commands, night.project).run("sot-tui merge tax --commit")
    assert "quince" not in read_messages(night.project)
