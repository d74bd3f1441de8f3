"""What each option and answer makes `sot-tui merge` do. Planning and landing are stood in for."""

from types import SimpleNamespace

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.cli import dispatch
from sot_tui.cli.commands.worktree import merge, merge_fleet, merge_selection, merge_undo
from sot_tui.client.command import CommandOutcome
from sot_tui.client.machines.ssh import TERMINAL_VARIABLE
from sot_tui.comm import registry
from sot_tui.command_types.merges import MergeUndoPreview
from sot_tui.fleet import labels
from sot_tui.fleet.values.engine import ServiceFailure
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.git.merges import landing, order, planning, records, undo
from sot_tui.git.merges.context import MergeResult
from sot_tui.git.merges.pending.expectation import LandingForecast
from sot_tui.git.working_copy import approval
from sot_tui.spawn.spawning import TerminalCommandFailure
from tests.merges.prepared import raising
from tests.support.screens.fleets import agents, entry, fleet
from tests.worktrees.linked import typing

pytestmark = pytest.mark.guard

FORGED = "Done\nsot-tui merge: forged"


class MergeCommand:
    """Runs the command in this process. `acts` lists what it went on to do."""

    def __init__(self, repo, monkeypatch, capfd):
        self._monkeypatch = monkeypatch
        self._capfd = capfd
        self.caller = SimpleNamespace(refusal=None, name="", row="own")
        self.not_user = ""
        self.fleet = fleet(registry_entries=agents({name: entry(root=str(repo.tree(name))) for name in "ab"}), mail={})
        self.plans = {str(repo.tree(name)): repo.planned(name, check="make").replace(keep_reason="") for name in "ab"}
        self.result = MergeResult(ok=True, message=FORGED)
        self.acts = []
        self.text = ""
        record = records.MergeRecord("", "", "", "merge", "wt/a", "", str(repo.a), "main", repo.base, repo.head())
        self.undo = undo.UndoPlan(repo.planned().repo, "", (record,), "", "", interrupted=False, removed=())
        approval.approve(self.plans[str(repo.a)].common, "make")
        monkeypatch.chdir(repo.main)
        for module, name, stand_in in (
            (merge, "identify_caller", lambda *_, **__: self.caller),
            (merge, "print_missing_settings", lambda *_: None),
            (merge, "send_task_to_agent", lambda *_: self.acts.append("prompt")),
            (merge, "send_back_in_order", lambda *_: False),
            (merge.user_check, "explain_why_caller_is_not_user", lambda *_: self.not_user),
            (merge_fleet, "read_fleet", lambda *_, **__: self.fleet),
            (merge.pull_request, "run_pull_request_flow_if_needed", lambda *_: None),
            (order.LandingForecaster, "forecast", lambda *_: {}),
            (planning, "plan_merge", self._plan),
            (landing, "land_tasks", lambda *args: self._act("land", *args)),
            (landing, "rehearse_tasks", lambda *args, run_commands: self._act(f"rehearse {run_commands}", *args)),
            (undo, "plan_undo", lambda *_: self.undo),
            (undo, "execute_undo", lambda context, plan: self._act("undo", context, [plan])[0]),
        ):
            monkeypatch.setattr(module, name, stand_in)

    def _plan(self, _, folder, *__, **___):
        return self.plans[folder] or raising(RefusedError("No base"))()

    def _act(self, name, context, tasks):
        self.acts.append(name)
        self.context = context
        self.tasks = tasks
        return [self.result] * len(tasks)

    def run(self, line, answer=None):
        """Return the exit code and the acts."""
        self.acts = []
        self._monkeypatch.setenv(TERMINAL_VARIABLE, "1" * (answer is not None))
        with typing(answer or b""):
            code = dispatch.main(["merge", *line.split()])
        self.text = "".join(self._capfd.readouterr())
        return code, *self.acts


@pytest.fixture
def command(repo, monkeypatch, capfd):
    return MergeCommand(repo, monkeypatch, capfd)


@pytest.mark.parametrize(("line", "act"), [("@a", "land"), ("--undo", "undo")])
def test_interactive_command_goes_ahead_only_on_yes(command, line, act):
    assert [command.run(line, answer) for answer in (b"n\n", b"\n", b"y\n")] == [(1,), (1,), (0, act)]
    assert "\nsot-tui merge: forged" not in command.text
    command.result = MergeResult(ok=False, message="Refused")
    assert command.run(f"{line} --yes", b"n\n") == (1, act)


def test_dry_run_changes_nothing_and_runs_commands_only_on_request(command):
    assert (command.run("@a --dry-run"), "did not run" in command.text) == ((0, "rehearse False"), True)
    assert command.run("@a --dry-run --check") == (0, "rehearse True")
    assert command.run("--undo --dry-run") == (0,)


def test_command_does_nothing_for_an_invalid_request(command, monkeypatch):
    for line in ("@a --squash --rebase", "@a --check --no-check", "@a --into=", "--undo --keep", "--undo @a @b"):
        assert command.run(line) == (2,)
    assert [command.run(f"--accepted {rest}") for rest in ("--undo", "--message Hi", "")] == [(2,), (2,), (1,)]
    assert (command.run("--undo @b"), command.run("--passed")) == ((1,), (1,))
    command.undo = command.undo.replace(blocker="It was pushed")
    assert command.run("--undo") == (1,)
    command.caller.refusal = "It is another agent's address"
    assert command.run("@a") == (1,)
    monkeypatch.setattr(merge.agent_lookup, "run_on_agents_machine", lambda *_: 7)
    assert command.run("a@atlas") == (7,)


def test_nothing_is_merged_if_it_is_unknown_who_is_working(command, monkeypatch):
    command.fleet = command.fleet.replace(service_failures=(ServiceFailure("rows", "No answer", 0),))
    assert (command.run("@a"), "does not answer" in command.text) == ((1,), True)
    command.fleet = command.fleet.replace(service_failures=())
    monkeypatch.setattr(registry, "read_registry", lambda _: registry.RegistryReadFailed(missing=False, why="damaged"))
    assert (command.run("@a"), "could not be read" in command.text) == ((1,), True)


@pytest.mark.parametrize(
    "line",
    [
        "@a",
        "@a --yes",
        "@a --dry-run",
        "@a --pr",
        "@a @b --together",
        "@a --on-github",
        "--passed",
        "--undo",
        "a@atlas",
    ],
)
def test_agent_is_refused_before_anything_is_planned(command, monkeypatch, line):
    command.not_user = "it runs below an agent"
    monkeypatch.setattr(merge.agent_lookup, "run_on_agents_machine", raising(AssertionError("It went on")))
    assert command.run(line, b"y\n") == (1,)
    assert "only the user may merge" in command.text


def test_uncommitted_files_are_left_out_unless_asked_for(repo, command):
    command.plans[str(repo.a)] = command.plans[str(repo.a)].replace(uncommitted_files=(FORGED,))
    command.run("@a")
    (task,) = command.tasks
    assert task.options.commit_message == ""
    assert "\nsot-tui merge: f" not in command.text


def test_agent_that_does_not_end_stops_the_clean_up(command, monkeypatch):
    command.run("@a")
    monkeypatch.setattr(merge.despawning, "despawn_agent", lambda *_: TerminalCommandFailure("It would not end"))
    with pytest.raises(RefusedError, match="would not end"):
        command.context.end_row("r")


@pytest.mark.parametrize("problem", ["cannot be planned", "follows another task"])
def test_other_task_lands_if_one_of_several_cannot(repo, command, monkeypatch, problem):
    follower = command.plans[str(repo.b)].replace(target="wt/c")
    command.plans[str(repo.b)] = follower if problem == "follows another task" else None
    passed = merge.agent_lookup.resolve_agent(repo.home, command.fleet, "b")
    monkeypatch.setattr(merge_selection, "list_passed_tasks", lambda *_: [passed])
    assert (command.run("@a --passed"), len(command.tasks)) == ((1, "land"), 1)


def test_agent_is_prompted_to_fix_a_failure_only_on_request(command):
    command.result = MergeResult(ok=False, message="The check failed", fix_prompt="Fix it")
    assert command.run("@a") == (1, "land")
    assert command.run("@a --ask-agent --dry-run") == (1, "rehearse False")
    assert command.run("@a --ask-agent") == (1, "land", "prompt")
    command.result = MergeResult(ok=False, message="It follows wt/c", follows="wt/c")
    assert command.run("@a --ask-agent") == (1, "land")


@pytest.mark.parametrize(
    ("facts", "act"), [([["Resumes", "1 agent"]], "undo_merge"), ([["Moves", "main"]], "undo"), (None, "undo")]
)
def test_undo_plan_says_that_the_engine_will_resume_agents_and_the_undo_does_so(command, monkeypatch, facts, act):
    engine = SimpleNamespace(
        ask=(lambda _: MergeUndoPreview(facts=facts)) if facts else raising(RefusedError("Too old")),
        run=lambda undo: command.acts.append(undo.spec.name) or CommandOutcome(True, "Undid it"),
    )
    monkeypatch.setattr(merge_undo, "find_engine_for_user", lambda *_: engine)
    assert (command.run("--undo", b"n\n"), command.run("--undo --dry-run")) == ((1,), (0,))
    assert (command.run("--undo"), "Resumes" in command.text) == ((0, act), act == "undo_merge")


def test_merging_passed_work_says_that_a_task_with_an_unfinished_check_is_left_out(repo, command, monkeypatch):
    checks = {"a": WorkCheck(CheckState.CHECKING, repository=str(repo.git_folder)), "b": WorkCheck(CheckState.CHECKING)}
    monkeypatch.setattr(merge_selection, "get_current_check", lambda agent, _: checks[agent.address])
    assert (command.run("--passed"), "left out 1 task whose" in command.text) == ((1,), True)


def test_merging_passed_work_gives_no_other_advice_if_the_tasks_are_on_a_server(command, monkeypatch):
    monkeypatch.setattr(merge_selection, "list_servers_with_open_tasks", lambda _: ["atlas"])
    assert command.run("--passed") == (1,)
    assert "sot-tui --on atlas merge --passed" in command.text
    assert "sotd run" not in command.text


def test_plan_and_result_call_a_task_by_its_title_and_its_branch(repo, command, monkeypatch):
    monkeypatch.setattr(labels, "_find_title", lambda agent: "Round tax" if agent.address == "a" else "")
    command.result = MergeResult(ok=True, message="Merged wt/a into main")
    command.run("@a")
    assert "Merge “Round tax” (wt/a) into main" in command.text
    assert "Merged “Round tax” (wt/a) into main" in command.text
    command.result = MergeResult(ok=False, message="The check failed")
    forecast = LandingForecast(conflicts=("tax.py",), conflicts_with=(str(repo.b),))
    monkeypatch.setattr(order.LandingForecaster, "forecast", lambda _, folders: dict.fromkeys(folders, forecast))
    command.run("@a @b")
    assert "“Round tax” (wt/a) conflicts with wt/b in tax.py" in command.text
    assert "“Round tax” (wt/a): The check failed" in command.text
    assert "merge: wt/b: The check failed" in command.text


def test_commit_option_also_holds_for_an_agent_that_is_merged_beside_a_combined_request(repo, command, monkeypatch):
    command.plans[str(repo.b)] = command.plans[str(repo.b)].replace(uncommitted_files=("notes",))
    monkeypatch.setattr(merge.combined_request, "goes_together", lambda agent, _: agent.address == "a")
    monkeypatch.setattr(merge.combined_request, "plan_requests", lambda _: [])
    assert command.run("@a @b --commit-message Notes") == (0, "land", "land")
    (task,) = command.tasks
    assert task.options.commit_message == "Notes"
